/**
 * Requests etcd's compactions, one at a time. Each one steps through all keys, live ones too, which takes minutes
 * with a large audit backlog. etcd can't cancel it, and queues further requests, so it would never catch up.
 *
 * etcd doesn't report that a compaction runs, but versions 3.4 to 3.7 give two signals (mvcc/kvstore.go):
 * - As soon as a compaction is requested, earlier revisions are unreadable. So none runs while the revision of the
 *   last finished one is readable. The shard records that revision, for whichever worker compacts next.
 * - A physical request for a revision that is already compacted starts nothing. It is a barrier: the member
 *   responds once its queue is empty.
 *
 *   is the recorded revision readable? ── yes ──► request ──► barrier ──► record the revision
 *      └─ no ──► barrier ── it was quick ──────────┘
 *
 * A member that is hung looks like one with a long compaction. So the barrier goes to every address, and the first
 * member to pass it shows how long this compaction takes. The others get only a bounded time after that.
 */
import { within } from '../../platform/clock.ts';
import { LIMITS } from '../../platform/limits.ts';
import { COMPACTION_KEY } from '../slots/records.ts';
import { type AddressFailure, isReadable, ShardError, type ShardStore } from '../store.ts';
import { Channel } from './channel/channel.ts';
import { Session } from './channel/session.ts';
import type { Address } from './grpc/addresses.ts';
import type { Access } from './grpc/credentials.ts';
import { noneReached } from './grpc/failure.ts';
import { grpcPieces } from './grpc/messages.ts';
import { Method } from './grpc/methods.ts';
import { encodeCompaction } from './grpc/rare-messages.ts';

/** The revision of an empty etcd. It has no history, so a request to compact it is only a barrier. */
const FIRST_REVISION = 1;
/** The deadline of a barrier's call. `passBarriers` usually ends the call much sooner. */
const BARRIER_MS_MAX = 600_000;

interface CompactionRecord {
  /** The revision of the last compaction that is known to have finished. */
  readonly revision: number;
  /** That compaction was slow, or the running one is. */
  readonly isSlow: boolean;
}

/** Whom a compaction waits for. */
type Members = 'first' | 'all';

type Store = Pick<ShardStore, 'get' | 'range' | 'txn'>;

export class Compactions {
  private readonly access: Access;
  private readonly store: Store;
  /** A connection of its own, because a call that times out closes its connection, which would fail commits. */
  private readonly channel: Channel;
  private readonly barriers = new Set<Session>();
  private running: Promise<void | 'waited'> | undefined;
  private isClosed = false;

  constructor(access: Access, store: Store) {
    this.access = access;
    this.store = store;
    this.channel = new Channel(access, access.limits.commitTimeoutMs);
  }

  /** See `ShardStore.compact`. The work goes on after a timeout, and the next call waits for it. */
  compact(revision: number): Promise<void | 'waited'> {
    const done =
      this.running?.then(() => 'waited' as const) ??
      (this.running = this.run(revision).finally(() => (this.running = undefined)));
    return within<void | 'waited', never>(LIMITS.compactionMsMax, done, () => {
      throw new ShardError('unknown', `${this.access.shard}: the compaction is still running`);
    });
  }

  /** @throws ShardError */
  async areSlow(): Promise<boolean> {
    return (await this.readRecord()).isSlow;
  }

  close(): void {
    this.isClosed = true;
    this.channel.close();
    for (const session of this.barriers) session.cut('closed');
  }

  private async run(revision: number): Promise<void | 'waited'> {
    const last = await this.readRecord();
    // Only the record has been written since. An idle shard would otherwise be compacted for ever.
    if (revision === last.modRevision && revision === last.revision + 1) return;
    const mayBeRunning = !(await isReadable(this.store, COMPACTION_KEY, last.revision));
    // After a long wait, `revision` is too old to be worth a walk through all keys.
    if (mayBeRunning && (await this.request(FIRST_REVISION, last, 'first'))) return 'waited';
    await this.writeRecord({ revision, isSlow: await this.request(revision, last, 'all') });
  }

  /** Resolves when the members have finished, with whether that was slow. */
  private async request(revision: number, last: CompactionRecord, members: Members): Promise<boolean> {
    const message = encodeCompaction(revision, { isPhysical: false });
    await this.channel.request('idempotent', Method.compact, message, () => {}).catch(ignoreCompacted);
    const finished = this.waitFor(members);
    if ((await within(LIMITS.slowCompactionMs, finished, () => 'slow' as const)) !== 'slow') return false;
    if (!last.isSlow) await this.writeRecord({ revision: last.revision, isSlow: true });
    await finished;
    return true;
  }

  /** Starts over while no member has finished, because a balancer may have chosen a hung one. */
  private async waitFor(members: Members): Promise<void> {
    const startedAt = performance.now();
    while (!(await this.passBarriers(members, startedAt)));
  }

  /** Returns false if no member has passed in time. @throws ShardError if every address has failed */
  private async passBarriers(members: Members, startedAt: number): Promise<boolean> {
    const { addresses, endpoints, limits, shard } = this.access;
    const failures: AddressFailure[] = [];
    const sessions: Promise<Session>[] = [];
    for await (const address of addresses.ofAll(endpoints, limits.commitTimeoutMs, failures))
      sessions.push(this.open(address));
    const barriers = sessions.map((session) => this.passBarrier(session));
    try {
      const first = Promise.any(barriers).catch(({ errors }: AggregateError) => {
        throw errors.length > 0 ? errors[0] : noneReached(shard, failures);
      });
      if ((await within(LIMITS.compactionMemberMs, first, () => 'late' as const)) === 'late') return false;
      // A member that falls behind fills up, and its alarm stops the cluster. So one may take twice as long.
      const othersMs = Math.max(LIMITS.compactionMemberMs, performance.now() - startedAt);
      if (members === 'all') await within(othersMs, Promise.allSettled(barriers));
      return true;
    } finally {
      for (const session of sessions)
        session.then(
          (one) => one.cut('the wait is over'),
          () => {},
        );
    }
  }

  private async open(address: Address): Promise<Session> {
    const timeoutMs = this.access.limits.commitTimeoutMs / 2;
    const session = await Session.open(this.access, address, timeoutMs, (ended) =>
      this.barriers.delete(ended),
    );
    this.barriers.add(session);
    if (this.isClosed) session.cut('closed');
    return session;
  }

  private async passBarrier(opening: Promise<Session>): Promise<void> {
    const session = await opening;
    const pieces = grpcPieces(encodeCompaction(FIRST_REVISION));
    await this.channel.login
      .withToken((token) => session.call(Method.compact, token, pieces, BARRIER_MS_MAX, true))
      .catch(ignoreCompacted);
  }

  private async readRecord(): Promise<CompactionRecord & { readonly modRevision: number }> {
    const entry = await this.store.get(COMPACTION_KEY);
    return { ...decodeRecord(entry?.value), modRevision: entry?.modRevision ?? 0 };
  }

  private async writeRecord(record: CompactionRecord): Promise<void> {
    const put = { put: COMPACTION_KEY, value: Buffer.from(JSON.stringify(record)), unwatched: true } as const;
    try {
      await this.store.txn({ compares: [], changes: [put] });
    } catch (error) {
      // A full etcd must still be compacted. An outdated record only costs a barrier.
      if (!(error instanceof ShardError && error.noSpace)) throw error;
    }
  }
}

/** A damaged record counts as none, so that it can't stop the compactions. The next one replaces it. */
function decodeRecord(value: Uint8Array = new Uint8Array()): CompactionRecord {
  try {
    const { revision, isSlow } = JSON.parse(Buffer.from(value).toString()) as CompactionRecord;
    if (Number.isSafeInteger(revision) && revision >= FIRST_REVISION) return { revision, isSlow };
  } catch {
    // It is absent, or not a JSON object.
  }
  return { revision: FIRST_REVISION, isSlow: false };
}

function ignoreCompacted(error: unknown): void {
  const isCompacted = error instanceof ShardError && error.message.includes('revision has been compacted');
  if (!isCompacted) throw error;
}
