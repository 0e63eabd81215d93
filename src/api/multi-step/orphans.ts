/**
 * Releases orphaned claims. A claim is an orphan when the server generated its lock
 * token and the client disconnected before the response with the token was sent: nobody
 * could ever renew or release it.
 *
 *   releasing ─ released, or no such claim ─► done
 *      │  ▲
 *      ▼  │ after a delay, doubled each time, for up to ORPHAN_RETRY_MS_MAX
 *    waiting     the release failed, or its outcome is unknown
 *
 * A claim is no orphan if the client chose its token or sent an Idempotency-Key: the
 * client finds it again by retrying the request.
 */
import { type BatchBytes, readRecord, recordOf } from '../../worker/channel/op-record.ts';
import { CODES } from '../../platform/errors.ts';
import { LIMITS } from '../../platform/limits.ts';
import { Kind, Op } from '../../platform/op.ts';
import { nextBackoffMs } from '../../platform/backoff.ts';
import type { OpResponse } from '../../protocol/binary/response.ts';
import type { CallerBytes } from '../../protocol/caller.ts';
import { FieldSource } from '../../protocol/json/fields.ts';
import { type JsonRequest, OpBuilder } from '../../protocol/json/request.ts';
import { RetryOn, type InternalCalls } from './internal-calls.ts';
import type { Connections } from '../connections/connections.ts';

/**
 * Bound of the delay between attempts to release an orphaned claim, which no client knows about. When the
 * delay reaches it, the claim is left to expire.
 */
const ORPHAN_RETRY_MS_MAX = 16_000;

/** An HTTP request, whose client may have disconnected. */
interface Exchange {
  readonly waiting: boolean;
  readonly identity: { readonly caller: CallerBytes };
}

const builder = new OpBuilder();
const op = new Op();

export class Orphans {
  private readonly calls: InternalCalls;
  private readonly connections: Connections;

  constructor(calls: InternalCalls, connections: Connections) {
    this.calls = calls;
    this.connections = connections;
  }

  /**
   * Responds to `exchange` by calling `send`. If the client has disconnected, releases the claims of
   * `acquires` instead.
   *
   * @param acquires the acquires that got their lock, or may have
   */
  respondOrRelease(exchange: Exchange, acquires: readonly JsonRequest[], send: () => void): void {
    const tokens = acquires.filter(({ madeToken }) => madeToken);
    // During shutdown the sockets are closed right after this.
    if (tokens.length === 0 || this.calls.isClosed) return send();
    // Counted as open, so that a draining process waits for this response too.
    this.connections.open++;
    afterPoll(() => {
      if (exchange.waiting) send();
      else for (const acquire of tokens) this.release(acquire, exchange.identity.caller);
      this.connections.open--;
    });
  }

  /** Releases the claim that the acquire got or may have got, with a token that was generated here. */
  release({ quotedName, lockToken }: JsonRequest, caller: CallerBytes): void {
    builder.clear();
    builder.begin(Kind.release, '', caller);
    builder.fields({ name: JSON.parse(quotedName), lockToken }, FieldSource.item, []);
    builder.end();
    const { bytes, keyAt, keyLength, namespaceLength } = builder.op;
    const slot = this.calls.slots.slotOfKey(bytes, keyAt, keyLength, namespaceLength);
    const record = recordOf(builder.op);
    this.send(record, slot, LIMITS.resumeMs);
  }

  private send(record: BatchBytes, slot: number, delayMs: number): void {
    const { calls } = this;
    readRecord(record, 0, op);
    op.receivedAt = calls.clock.now();
    calls.callAt(slot, op, RetryOn.never, ({ response: { code } }) => {
      // The owner remembers the token, so an acquire that the release has overtaken gets no lock.
      if (code === 0 || code === CODES.not_held.wire) return;
      if (delayMs >= ORPHAN_RETRY_MS_MAX || calls.isClosed) return;
      calls.clock.after(delayMs, () => this.send(record, slot, nextBackoffMs(delayMs, ORPHAN_RETRY_MS_MAX)));
    });
  }
}

/** Whether the acquire with this response got its lock, or may have. */
export function mayHoldLock({ code }: OpResponse): boolean {
  return code === 0 || code === CODES.outcome_unknown.wire;
}

/**
 * Runs the callback after the event loop has polled the sockets once more: only then is
 * it known that a client has just disconnected. It takes two immediates, because the
 * first may still run in the current turn.
 */
function afterPoll(run: () => void): void {
  setImmediate(() => setImmediate(run));
}
