/** A client's request on a session itself, and the responses that it can get. Only the first response is sent. */
import { CODES, type ErrorCode } from '../../../platform/errors.ts';
import { LIMITS } from '../../../platform/limits.ts';
import { type Op, OpFlag } from '../../../platform/op.ts';
import { writeRejection } from '../../../protocol/binary/rejection.ts';
import { OpResponse, ResponseBytes, Section, writeResponse } from '../../../protocol/binary/response.ts';
import { addForced } from '../../../protocol/binary/trailers.ts';
import { copyOf } from '../../../protocol/bytes.ts';
import type { AdmitSteps, OpenRequest, Responder } from '../../connections/open-request.ts';
import { writeTimes } from '../claim-times.ts';
import type { InternalCalls, Reply } from '../internal-calls.ts';
import type { SessionContext } from './context.ts';
import type { SlotList } from './home.ts';
import type { KnownSessions } from './known-sessions.ts';
import { SessionName } from './session-name.ts';

const response = new OpResponse();
const out = new ResponseBytes(new ArrayBuffer(256));

export class SessionRequest implements OpenRequest, SessionContext {
  readonly calls: InternalCalls;
  readonly known: KnownSessions;
  readonly name: SessionName;
  readonly receivedAt: number;
  private readonly admitSteps: AdmitSteps | undefined;
  /** The session's id if the binary parser generated it, since the client learns it from the response. */
  private readonly madeId: Uint8Array | undefined;
  private responder: Responder | undefined;

  constructor({ calls, known }: Pick<SessionContext, 'calls' | 'known'>, op: Op, responder: Responder) {
    const { bytes, tokenAt, tokenLength, flags } = op;
    this.calls = calls;
    this.known = known;
    this.name = SessionName.ofKey(op);
    this.receivedAt = op.receivedAt;
    this.madeId = flags & OpFlag.madeToken ? copyOf(bytes, tokenAt, tokenAt + tokenLength) : undefined;
    this.responder = responder;
    this.admitSteps = responder.admitSteps;
  }

  /** These requests do not wait, so there is nothing to cancel. */
  cancel(): void {}

  leave(): void {
    this.responder = undefined;
  }

  /** Calls `run` when the ops for the session's stubs have had their turn. A wide session's terms count as one. */
  admitStubs({ listed, wide }: SlotList, run: (isAdmitted: boolean) => void): void {
    const count = listed.length + (wide === undefined ? 0 : 1);
    if (count === 0 || this.admitSteps === undefined) run(true);
    else this.admitSteps({ part: 'upkeep', count, receivedAt: this.receivedAt }, run);
  }

  /** Passes on a rejection of the home. */
  pass({ response, source, at, end }: Reply): void {
    if (response.code === CODES.session_ended.wire) this.known.forget(this.name);
    this.send(source, at, end);
  }

  /** Responds that the session lasts until `until`, unless that time has passed. */
  promise(result: OpResponse, until: number, forced?: readonly number[]): void {
    this.writePublic(result);
    if (forced !== undefined) addForced(out, 0, [...new Set(forced)]);
    if (writeTimes(out, 0, until, this.receivedAt, this.calls.clock.now())) this.send();
    else this.reject('outcome_unknown');
  }

  /** Responds to a read. The promised time may have passed shortly before the session ends. */
  describe(result: OpResponse, until: number): void {
    this.setTimes(result, until);
    this.writePublic(result);
    this.send();
  }

  renewed(ttlMs: number, until: number, forced: readonly number[]): void {
    beginResponse(200, 0, Section.claim, ttlMs);
    this.promise(response, until, forced);
  }

  /** Responds with shard_unavailable, and the time for which the session is still certain to last. */
  unavailable(ttlMs: number, until: number): void {
    const { status, wire } = CODES.shard_unavailable;
    beginResponse(status, wire, Section.claim | Section.queue, ttlMs);
    this.setTimes(response, until);
    response.retryAfterMs = LIMITS.retryAfterMs;
    write(response);
    this.send();
  }

  ended(): void {
    beginResponse(204, 0, 0, 0);
    write(response);
    this.send();
  }

  reject(code: ErrorCode): void {
    out.reset();
    writeRejection(out, 0, code, code === 'outcome_unknown' ? this.madeId : undefined);
    this.send();
  }

  private setTimes(result: OpResponse, until: number): void {
    const now = this.calls.clock.now();
    result.waitedMs = Math.max(0, Math.floor(now - this.receivedAt));
    result.expiresInMs = Math.max(0, Math.floor(until - now));
  }

  /** Writes the claim, the labels and a generated id. The other sections of the home's response are internal. */
  private writePublic(result: OpResponse): void {
    result.sections &= Section.claim | Section.labels;
    if (this.madeId !== undefined) {
      result.sections |= Section.token;
      result.tokenBytes = this.madeId;
      result.tokenAt = 0;
      result.tokenLength = this.madeId.length;
    }
    write(result);
  }

  private send(source = out, at = 0, end = out.length): void {
    const { responder } = this;
    this.responder = undefined;
    responder?.final(source, at, end);
  }
}

function beginResponse(status: number, code: number, sections: number, ttlMs: number): void {
  response.status = status;
  response.code = code;
  response.sections = sections;
  response.ttlMs = ttlMs;
}

function write(result: OpResponse): void {
  out.reset();
  writeResponse(out, result);
}
