/**
 * A request on a binary socket that takes more than one op: a wait, a watch, or a request on a session. Its
 * coordinator sends the responses (coordination.ts). They are passed on as the workers wrote them, with the
 * id that the client chose.
 */
import { CODES, type ErrorCode } from '../../../platform/errors.ts';
import { Kind, type Op, OpFlag } from '../../../platform/op.ts';
import { RESPONSE_CODE_AT, RESPONSE_ID_AT, type ResponseBytes } from '../../../protocol/binary/response.ts';
import { copyOf } from '../../../protocol/bytes.ts';
import type { Identity } from '../../identity/identity.ts';
import type { QueuedWait, QueuedWaits } from './silent-waiters.ts';
import type { AdmitSteps, OpenRequest, Responder } from '../../connections/open-request.ts';

/** The socket that received the request. */
export interface BinaryRequestHost {
  readonly queued: QueuedWaits;
  readonly admitSteps: AdmitSteps;
  pass(source: ResponseBytes, at: number, end: number): void;
  /** Called just before the final response, after which the id is free for reuse. */
  finished(id: number): void;
  fault(id: number, code: ErrorCode, token: Uint8Array): void;
}

const NO_TOKEN = new Uint8Array(0);

export class BinaryRequest implements Responder, QueuedWait {
  handle: OpenRequest | undefined;
  private readonly host: BinaryRequestHost;
  private readonly id: number;
  private readonly madeToken: Uint8Array;
  private readonly kind: number;
  private readonly name: Uint8Array;
  /** The API key no longer permits this request, so it is being cancelled. */
  private isForbidden = false;

  constructor(host: BinaryRequestHost, op: Op) {
    const { bytes, tokenAt, tokenLength } = op;
    this.host = host;
    this.id = op.id;
    this.kind = op.kind;
    this.name = copyOf(bytes, op.keyAt + op.namespaceLength, op.keyAt + op.keyLength);
    this.madeToken = op.flags & OpFlag.madeToken ? copyOf(bytes, tokenAt, tokenAt + tokenLength) : NO_TOKEN;
  }

  get admitSteps(): AdmitSteps {
    return this.host.admitSteps;
  }

  /** A wait that is granted before the cancellation arrives still gets its claim. */
  endUnlessPermitted(identity: Identity): void {
    if (this.isForbidden || identity.permitsToContinue(this.kind, this.name)) return;
    this.isForbidden = true;
    this.handle?.cancel();
  }

  interim(source: ResponseBytes, at: number, end: number): void {
    if (this.kind === Kind.acquire) this.host.queued.add(this);
    if (!this.isForbidden) this.pass(source, at, end);
  }

  final(source: ResponseBytes, at: number, end: number): void {
    const isCancelled = source.view.getUint8(at + RESPONSE_CODE_AT) === CODES.cancelled.wire;
    if (this.isForbidden && isCancelled) return this.rejected('cancelled');
    this.host.queued.decided(this, source, at);
    this.host.finished(this.id);
    this.pass(source, at, end);
  }

  rejected(code: ErrorCode): void {
    this.host.finished(this.id);
    this.host.queued.delete(this);
    const shown = this.isForbidden && code === 'cancelled' ? 'forbidden' : code;
    this.host.fault(this.id, shown, code === 'outcome_unknown' ? this.madeToken : NO_TOKEN);
  }

  private pass(source: ResponseBytes, at: number, end: number): void {
    source.view.setUint32(at + RESPONSE_ID_AT, this.id, true);
    this.host.pass(source, at, end);
  }
}
