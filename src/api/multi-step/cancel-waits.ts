/**
 * An admin ends the waits of one owner for one lock.
 *
 *   read the queue ─► look up the owners of its sessions ─► cancel each matching waiter by its number
 *
 * The lock's worker can't choose the waiters alone, because only a session's home knows the session's owner. The
 * queue is cancelled from its end, so that no cancellation grants the lock to a later wait of the same owner.
 */
import type { Routing } from '../../cluster/routing/routing.ts';
import { CODES, codeOfWire, type ErrorCode } from '../../platform/errors.ts';
import type { Op } from '../../platform/op.ts';
import { queryOp } from '../../protocol/binary/queries.ts';
import type { QueuedWaiter, QueueResponse } from '../../protocol/binary/waits.ts';
import { decodeText } from '../../protocol/field-checks.ts';
import { askForJson, type Result } from '../connections/ask.ts';
import type { Coordinator } from './coordination.ts';
import { fanOut } from './fan-out.ts';
import { type InternalCalls, RetryOn } from './internal-calls.ts';
import { SessionOwners, sessionOf } from './listing/session-owners.ts';

export class WaitCanceller {
  private readonly routing: Routing;
  private readonly calls: InternalCalls;
  private readonly sessions: Coordinator;

  constructor(routing: Routing, calls: InternalCalls, sessions: Coordinator) {
    this.routing = routing;
    this.calls = calls;
    this.sessions = sessions;
  }

  /**
   * Resolves with the number of waits that ended. After any code but `outcome_unknown`, none has.
   * @param op of kind cancelWait, without a waiter's number. It is changed, and used until the promise settles
   */
  async cancel(op: Op): Promise<Result<number>> {
    this.routing.locator.locate(op);
    const queue = await this.readQueue(op);
    if (queue.code !== undefined) return queue;
    const { waiters } = queue.body;
    const namespace = op.bytes.subarray(op.keyAt, op.keyAt + op.namespaceLength);
    const owners = new SessionOwners(this.sessions, namespace, op.receivedAt);
    const code = await owners.load(waiters.map((waiter) => ({ session: sessionOf(waiter) })));
    if (code !== undefined) return { code: code === 'outcome_unknown' ? 'shard_unavailable' : code };
    const owner = decodeText(op.bytes, op.ownerAt, op.ownerLength);
    const matching = waiters.filter((waiter) => (waiter.owner || owners.find(sessionOf(waiter))) === owner);
    return this.cancelEach(op, matching.reverse());
  }

  private async readQueue({
    bytes,
    keyAt,
    keyLength,
    slot,
    hash,
    receivedAt,
  }: Op): Promise<Result<QueueResponse>> {
    const { routing } = this;
    const { connections } = this.calls;
    if (connections.full(1)) return { code: connections.overloaded() };
    const share = routing.shares(slot).find(({ first }) => first === slot);
    if (share === undefined) return { code: 'moving' };
    const key = Buffer.from(bytes.subarray(keyAt, keyAt + keyLength)).toString('base64');
    const query = queryOp({ type: 'queue', slot, hash, key });
    query.queriedShard = share.shard;
    query.receivedAt = receivedAt;
    const target = share.here ? share.worker : share.term!;
    const result = await askForJson<QueueResponse>({ connections, routing }, target, query);
    return result.code === 'outcome_unknown' ? { code: 'shard_unavailable' } : result;
  }

  private cancelEach(op: Op, waiters: readonly QueuedWaiter[]): Promise<Result<number>> {
    const { promise, resolve } = Promise.withResolvers<Result<number>>();
    const { ownerLength } = op;
    const failures = new Set<ErrorCode>();
    let cancelled = 0;
    fanOut({
      items: waiters,
      send: ({ number, owner }, done) => {
        op.waiterNumber = number;
        op.ownerLength = owner === '' ? 0 : ownerLength;
        this.calls.callAt(op.slot, op, RetryOn.unserved, done);
      },
      responded: (_, { response: { code } }) => {
        if (code === 0) cancelled++;
        else if (code !== CODES.not_held.wire) failures.add(codeOfWire(code) ?? 'internal');
      },
      finished: () => {
        const [code] = failures;
        if (code === undefined) resolve({ body: cancelled });
        else resolve({ code: cancelled > 0 || failures.has('outcome_unknown') ? 'outcome_unknown' : code });
      },
    });
    return promise;
  }
}
