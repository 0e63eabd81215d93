/** Waits and watches over a routing that only records its ops, with a clock that the test moves. */
import { Buffer } from 'node:buffer';
import { CODES, type ErrorCode } from '../../../src/platform/errors.ts';
import { Connections } from '../../../src/api/connections/connections.ts';
import { WaitsAndWatches } from '../../../src/api/multi-step/waits-and-watches.ts';
import { Kind, Op } from '../../../src/platform/op.ts';
import {
  OpResponse,
  ResponseBytes,
  Event,
  readResponse,
  Section,
  writeResponse,
} from '../../../src/protocol/binary/response.ts';
import { SteppedClock } from '../rig/stepped-clock.ts';
import type { OpenRequest, Responder } from '../../../src/api/connections/open-request.ts';

export const TIMEOUT_MS = 1_000;
/** The margin that the front uses in its sweeps (src/api/wiring/front-core.ts). */
const WEDGED_MS = 1_000;

/** Records the responses to a client, in order. */
export class RecordingClient implements Responder {
  readonly words: string[] = [];
  handle: OpenRequest | undefined;
  last: OpResponse | undefined;

  interim(source: ResponseBytes, at: number): void {
    this.read(source, at);
    this.words.push(this.last!.status === Event.queued ? `queued ${this.last!.queueLength}` : 'changed');
  }

  final(source: ResponseBytes, at: number): void {
    this.read(source, at);
    const { status, code } = this.last!;
    this.words.push(`final ${status}${code === 0 ? '' : ` ${nameOf(code)}`}`);
  }

  rejected(code: ErrorCode): void {
    this.words.push(`rejected ${code}`);
  }

  get finals(): string[] {
    return this.words.filter((word) => /^(final|rejected)/.test(word));
  }

  private read(source: ResponseBytes, at: number): void {
    this.last = new OpResponse();
    readResponse(source, at, this.last);
  }
}

export function nameOf(wire: number): string {
  return Object.entries(CODES).find(([, facts]) => facts.wire === wire)![0];
}

export interface Sent {
  readonly kind: number;
  readonly id: number;
  readonly connection: number;
  readonly attempt: number;
  readonly flags: number;
  readonly slot: number;
  readonly waitMs: number;
  readonly receivedAt: number;
  readonly key: string;
  readonly token: string;
  readonly principal: string;
  readonly fields: Pick<Op, 'mode' | 'limit' | 'origin' | 'ttlMs' | 'ownerLength'>;
}

export class StandingRig {
  readonly clock = new SteppedClock(0);
  private turn: (() => void)[] = [];
  readonly connections = new Connections((run) => void this.turn.push(run));
  readonly sent: Sent[] = [];
  /** Rejects ops at once, as routing does when too many wait. */
  rejecting: ErrorCode | undefined;
  readonly waits: WaitsAndWatches;

  constructor() {
    const take = (op: Op): void => this.take(op);
    this.waits = new WaitsAndWatches(
      {
        connections: this.connections,
        routing: {
          submit: (op) => {
            op.slot = 7;
            take(op);
          },
          submitAt: (op, slot) => {
            op.slot = slot;
            take(op);
          },
        },
        clock: this.clock,
        requestTimeoutMs: TIMEOUT_MS,
      },
      {
        adopt: () => {
          throw new Error('these waits have no sessions');
        },
        responses() {},
        reject() {},
      },
    );
  }

  wait(waitMs: number, fields: Partial<Op> = {}): RecordingClient {
    return this.submit({ kind: Kind.acquire, waitMs, ...fields });
  }

  watch(): RecordingClient {
    return this.submit({ kind: Kind.watch, tokenLength: 0 });
  }

  submit(fields: Partial<Op>): RecordingClient {
    const op = Object.assign(this.newOp(), fields);
    const client = new RecordingClient();
    client.handle = this.waits.submit(op, client);
    this.endTurn();
    return client;
  }

  /** A new op with a key, a token and a principal. */
  newOp(): Op {
    const op = new Op();
    op.bytes = Buffer.from('lock-atoken-of-22-characterspal');
    op.keyLength = 6;
    op.tokenAt = 6;
    op.tokenLength = 22;
    op.principalAt = 28;
    op.principalLength = 3;
    op.receivedAt = this.clock.now();
    return op;
  }

  /** The last op of this kind that was sent. */
  lastOf(kind: number): Sent {
    return this.sent.findLast((op) => op.kind === kind)!;
  }

  get last(): Sent {
    return this.sent[this.sent.length - 1];
  }

  /** Responds to an op on behalf of the worker or a link. */
  says(
    to: Sent,
    status: number,
    code: ErrorCode | undefined = undefined,
    more: Partial<OpResponse> = {},
  ): void {
    const out = new ResponseBytes();
    const response = Object.assign(new OpResponse(), { id: to.id, status, ...more });
    if (code !== undefined) Object.assign(response, { status: CODES[code].status, code: CODES[code].wire });
    writeResponse(out, response);
    this.connections.deliver(to.connection, out, 0, out.length);
    this.endTurn();
  }

  queued(to: Sent, position = 1): void {
    this.says(to, Event.queued, undefined, { sections: Section.queue, queueLength: position });
  }

  changed(to: Sent, revision: number): void {
    this.says(to, Event.changed, undefined, { sections: Section.state, revision });
  }

  grants(to: Sent, status = 201, waitedMs = 0): void {
    this.says(to, status, undefined, {
      sections: Section.claim,
      waitedMs,
      expiresInMs: 5_000,
      fencingToken: 9,
    });
  }

  fails(to: Sent, code: ErrorCode): void {
    this.says(to, 0, code);
  }

  /** Moves the clock, with regular sweeps of the front. */
  pass(ms: number, step = 20): void {
    for (let left = ms; left > 0; left -= step) {
      this.clock.advance(Math.min(step, left));
      const now = this.clock.now();
      if (now % 500 < step) this.connections.sweep(now, now - TIMEOUT_MS - WEDGED_MS);
      this.endTurn();
    }
  }

  endTurn(): void {
    for (let runs = this.turn; runs.length > 0; runs = this.turn) {
      this.turn = [];
      for (const run of runs) run();
    }
  }

  private take(op: Op): void {
    const text = (at: number, length: number): string =>
      Buffer.from(op.bytes.slice(at, at + length)).toString();
    const { kind, id, connection, attempt, flags, slot, waitMs, receivedAt } = op;
    const { mode, limit, origin, ttlMs, ownerLength } = op;
    this.sent.push({
      ...{ kind, id, connection, attempt, flags, slot, waitMs, receivedAt },
      key: text(op.keyAt, op.keyLength),
      token: text(op.tokenAt, op.tokenLength),
      principal: text(op.principalAt, op.principalLength),
      fields: { mode, limit, origin, ttlMs, ownerLength },
    });
    if (this.rejecting !== undefined) this.connections.reject(connection, id, this.rejecting);
  }
}
