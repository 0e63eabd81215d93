/**
 * An admin ends one wait for a lock, or all waits of one owner.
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
import type { Cancelled } from '../../protocol/responses.ts';
import { askForJson, type Result } from '../connections/ask.ts';
import type { Coordinator } from './coordination.ts';
import { fanOut } from './fan-out.ts';
import { type InternalCalls, RetryOn } from './internal-calls.ts';
import { SessionOwners, sessionOf } from './listing/session-owners.ts';

/** Which waits end. At least one member is set, and a wait must match both. */
export interface WantedWaits {
  readonly waitId: number | undefined;
  readonly owner: string | undefined;
}

type EndedWaits = Cancelled['waits'];

/** A waiter with the owner that reports show: its own, or else that of its session. */
interface Matching extends QueuedWaiter {
  readonly shownOwner: string;
}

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
   * Resolves with the waits that ended. After any code but `outcome_unknown`, none has.
   * @param op of kind cancelWait, without a waiter's number or owner. It is changed, and used until the promise settles
   */
  async cancel(op: Op, wanted: WantedWaits): Promise<Result<EndedWaits>> {
    this.routing.locator.locate(op);
    const queue = await this.readQueue(op);
    if (queue.code !== undefined) return queue;
    const waiters = queue.body.waiters.filter(({ number }) => number === (wanted.waitId ?? number));
    const namespace = op.bytes.subarray(op.keyAt, op.keyAt + op.namespaceLength);
    const owners = new SessionOwners(this.sessions, namespace, op.receivedAt);
    const code = await owners.load(waiters.map((waiter) => ({ session: sessionOf(waiter) })));
    if (code !== undefined) return { code: code === 'outcome_unknown' ? 'shard_unavailable' : code };
    const matching = waiters
      .map((waiter) => ({ ...waiter, shownOwner: waiter.owner || owners.find(sessionOf(waiter))! }))
      .filter(({ shownOwner }) => shownOwner === (wanted.owner ?? shownOwner));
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

  private cancelEach(op: Op, waiters: readonly Matching[]): Promise<Result<EndedWaits>> {
    const { promise, resolve } = Promise.withResolvers<Result<EndedWaits>>();
    const request = op.bytes;
    const failures = new Set<ErrorCode>();
    const ended = new Set<Matching>();
    fanOut({
      items: waiters,
      send: ({ number, owner }, done) => {
        op.waiterNumber = number;
        op.setBytes(Buffer.concat([request, Buffer.from(owner)]));
        op.ownerAt = request.length;
        op.ownerLength = op.bytes.length - request.length;
        this.calls.callAt(op.slot, op, RetryOn.unserved, done);
      },
      responded: (waiter, { response: { code } }) => {
        if (code === 0) ended.add(waiter);
        else if (code !== CODES.not_held.wire) failures.add(codeOfWire(code) ?? 'internal');
      },
      finished: () => {
        const [code] = failures;
        if (code === undefined)
          resolve({
            body: waiters
              .filter((one) => ended.has(one))
              .map(describe)
              .reverse(),
          });
        else resolve({ code: ended.size > 0 || failures.has('outcome_unknown') ? 'outcome_unknown' : code });
      },
    });
    return promise;
  }
}

function describe({ number, shownOwner, principal }: Matching): EndedWaits[number] {
  return {
    waitId: number,
    owner: shownOwner,
    principal: principal && Buffer.from(principal, 'latin1').toString(),
  };
}
