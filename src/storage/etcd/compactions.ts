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
 */
import { within } from '../../platform/clock.ts';
import { LIMITS } from '../../platform/limits.ts';
import { COMPACTION_KEY } from '../slots/records.ts';
import { isReadable, ShardError, type ShardStore } from '../store.ts';
import { Channel } from './channel/channel.ts';
import { Session } from './channel/session.ts';
import type { Address } from './grpc/addresses.ts';
import type { Access } from './grpc/credentials.ts';
import { grpcPieces } from './grpc/messages.ts';
import { Method } from './grpc/methods.ts';
import { encodeCompaction } from './grpc/rare-messages.ts';

/** The revision of an empty etcd. It has no history, so a request to compact it is only a barrier. */
const FIRST_REVISION = 1;
/** Pings detect a dead member sooner. But one that is sent a snapshot of the leader meanwhile never responds. */
const REQUEST_MS_MAX = 300_000;
/** A member is skipped after this many failures. One is not enough, because an election fails all open calls. */
const BARRIER_FAILURES_MAX = 2;

interface CompactionRecord {
  /** The revision of the last compaction that is known to have finished. */
  readonly revision: number;
  /** That compaction was slow, or the running one is. */
  readonly isSlow: boolean;
}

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
    if (mayBeRunning && (await this.request(FIRST_REVISION, last))) return 'waited';
    await this.writeRecord({ revision, isSlow: await this.request(revision, last) });
  }

  /** Resolves when all members have finished, with whether that was slow. */
  private async request(revision: number, last: CompactionRecord): Promise<boolean> {
    const pieces = grpcPieces(encodeCompaction(revision));
    const call = this.channel.run('idempotent', this.access.limits.callTimeoutMs, ({ session, token }) =>
      session.call(Method.compact, token, pieces, REQUEST_MS_MAX),
    );
    const finished = call.catch(ignoreCompacted).then(() => this.waitForMembers());
    if ((await within(LIMITS.slowCompactionMs, finished, () => 'slow' as const)) !== 'slow') return false;
    if (!last.isSlow) await this.writeRecord({ revision: last.revision, isSlow: true });
    await finished;
    return true;
  }

  /** Each member compacts on its own. A slower one would fill up, and its alarm stops the whole cluster. */
  private async waitForMembers(): Promise<void> {
    const { addresses, endpoints, limits } = this.access;
    if (!addresses.areSeveral) return;
    const members: Address[] = [];
    for await (const address of addresses.ofAll(endpoints, limits.commitTimeoutMs)) members.push(address);
    await Promise.all(members.map((address) => this.waitForMember(address)));
  }

  /** A member that is down or cut off is skipped, because the others must still be compacted. */
  private async waitForMember(address: Address): Promise<void> {
    for (let failures = 0; failures < BARRIER_FAILURES_MAX && !this.isClosed;) {
      const startedAt = performance.now();
      try {
        return await this.passBarrier(address);
      } catch (error) {
        if (!(error instanceof ShardError)) throw error;
        if (error.outcome === 'rejected') return;
        // A member that can't apply the request says so within seconds. So this one is still compacting.
        const isBusy = performance.now() - startedAt > LIMITS.compactionMsMax / 2;
        if (!isBusy) failures++;
      }
    }
  }

  private async passBarrier(address: Address): Promise<void> {
    const session = await Session.open(this.access, address, this.access.limits.commitTimeoutMs / 2);
    this.barriers.add(session);
    try {
      if (this.isClosed) return;
      const pieces = grpcPieces(encodeCompaction(FIRST_REVISION));
      await this.channel.login
        .withToken((token) => session.call(Method.compact, token, pieces, LIMITS.compactionMsMax, true))
        .catch(ignoreCompacted);
    } finally {
      this.barriers.delete(session);
      session.cut('the call is over');
    }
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
