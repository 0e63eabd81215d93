/**
 * Detects that a shard's store was replaced by an older copy of itself: restored
 * from a snapshot, or started on a copied data folder. In the copy, locks that
 * clients hold may be free, and their fencing tokens would be given out again. So
 * the shard is halted for all processes.
 *
 *   served ──an older state is found──► halted: one transaction writes the key
 *     ▲                                 `halted` and ends all terms; none begins
 *     │                                                      │ an operator accepts the copy:
 *     │                                                      ▼ cluster/admin/restored-shard.ts
 *     └── no lock from before can still be held ◄── counters raised
 *
 * The detector compares only the results of linearizable reads and commits, and only with what it knew
 * before they were sent. So a lagging member can't cause a false alarm.
 */
import type { Clock } from '../../../platform/clock.ts';
import { LIMITS } from '../../../platform/limits.ts';
import { EMPTY, haltShard, WAITING_KEY } from '../../../storage/slots/halt.ts';
import {
  findLostWrite,
  isOlder,
  type LastWrites,
  shardId,
  type ShardPosition,
} from '../../../storage/slots/positions.ts';
import {
  CLUSTER_KEY,
  decodeClusterRecord,
  decodeHalted,
  HALTED_KEY,
  type Position,
  RESTORES_KEY,
  SLOT_PREFIX,
  type TermRecord,
} from '../../../storage/slots/records.ts';
import { compareMarks, readMark } from '../../../storage/slots/restore-mark.ts';
import { eachEntry, type KeyValue, ShardError, type ShardStore } from '../../../storage/store.ts';
import type { ShardPositions } from '../shard-positions.ts';
import type { SlotView } from './slot-view.ts';
import type { SeenTerms } from './term-changes.ts';

type SeenSlots = Pick<SlotView, 'records' | 'moved' | 'newest' | 'forget'>;

/** No term may begin, because the shard is halted. */
export class ShardHalted extends ShardError {
  /** When the shard is served again (monotonic ms). Undefined if an operator has to accept its data first. */
  readonly servedAt: number | undefined;

  constructor(reason: string, servedAt?: number) {
    super('rejected', `halted: ${reason}`, { reason: 'halted' });
    this.name = 'ShardHalted';
    this.servedAt = servedAt;
  }
}

export class OlderCopyDetector {
  /** Resolves when the last write of a position has ended. */
  remembered: Promise<unknown> = Promise.resolve();
  private readonly store: ShardStore;
  private readonly view: SeenSlots;
  /** The highest revision that the store is known to have had. */
  private revision = 0;
  /** Seq of the last journal entry of each living term. */
  private seqs = new Map<string, number>();
  /** The last entry of this worker's last term. The term's key may have expired in the copy. */
  private ownEntry: Position | undefined;
  /**
   * The evidence of an older state. Undefined if none was found, or if the shard has already been halted
   * for it.
   */
  private found: string | undefined;
  /** When this worker first saw the shard halted (monotonic ms). Nothing has been granted there since. */
  private haltedSince: number | undefined;
  /** When this worker first saw that the slots of a lost shard had been recreated empty (monotonic ms). */
  private emptySince: number | undefined;
  private readonly clock: Clock;
  private readonly positions: ShardPositions | undefined;
  /**
   * The position to record outside the shard. Undefined until the shard has been compared with its
   * recorded positions.
   */
  private position: ShardPosition | undefined;
  private rememberedAt = -Infinity;
  /** The id of the cluster that this worker first found in the shard. */
  private cluster: string | undefined;
  /** The mod revision of WAITING_KEY, and when this worker first saw it. */
  private waiting = { modRevision: 0, since: -Infinity };

  constructor(store: ShardStore, view: SeenSlots, clock: Clock, positions: ShardPositions | undefined) {
    this.store = store;
    this.view = view;
    this.clock = clock;
    this.positions = positions;
  }

  get isFound(): boolean {
    return this.found !== undefined;
  }

  /** Records what this worker's own term has written so far. */
  recordOwnTerm({ id, seq, keyRevision }: { id: string; seq: number; keyRevision: number }): void {
    this.revision = Math.max(this.revision, keyRevision);
    this.seqs.set(id, seq);
    this.ownEntry = { term: id, seq };
  }

  /**
   * Whether `check` would find nothing. Another worker's read may have been sent before this worker's last
   * commit, so if it shows an older state, that is no evidence.
   */
  agreesWith({ revision, living }: SeenTerms): boolean {
    return revision >= this.revision && [...living].every(([id, { seq }]) => seq >= (this.seqs.get(id) ?? 0));
  }

  /** Checks the result of a read that was sent after the last call of `recordOwnTerm`, or that it agrees with. */
  check(revision: number, living: ReadonlyMap<string, TermRecord>): void {
    this.compareRevision(revision);
    const seqs = new Map<string, number>();
    for (const [id, { seq }] of living) {
      const before = this.seqs.get(id) ?? 0;
      if (seq < before) this.report(`term ${id} went back from entry ${before} to ${seq}`);
      seqs.set(id, seq);
    }
    this.seqs = seqs;
    this.revision = Math.max(this.revision, revision);
  }

  /**
   * Reports evidence of an older state, such as an old value of the term's own key. Only the first report
   * is kept.
   */
  report(how: string): void {
    this.found ??= how;
  }

  /**
   * Call this before a term begins. Halts the shard if its store is an older copy.
   * @returns the cluster record
   * @throws ShardHalted, ShardError
   */
  async checkBeforeTerm(): Promise<KeyValue> {
    const page = await this.store.range(HALTED_KEY, `${HALTED_KEY}\0`, { limit: 1 });
    if (page.entries.length > 0) await this.stayHalted(page.entries[0]);
    this.compareRevision(page.revision);
    const cluster = await this.store.get(CLUSTER_KEY);
    if (cluster === undefined) {
      // The shard may be new. There is nothing to serve until it has been given slots.
      if (this.revision === 0) throw new ShardError('rejected', EMPTY);
      this.found = EMPTY;
    } else {
      const { id } = decodeClusterRecord(cluster.value);
      this.cluster ??= id;
      if (id !== this.cluster) this.found = `cluster ${id} has replaced cluster ${this.cluster} in its store`;
    }
    if (this.position === undefined && this.positions !== undefined)
      await this.comparePosition(this.positions);
    this.haltedSince = undefined;
    this.emptySince = undefined;
    if (this.revision > 0 && !this.isFound) await this.compareRecords();
    for (const entry of [this.ownEntry, this.position?.entry]) await this.compareWrites({ entry });
    if (this.found === undefined) return cluster!;
    await haltShard(this.store, this.found);
    return this.halt(this.found);
  }

  /**
   * Lifts the halt if the wait after an operator's acceptance is over, and otherwise throws.
   * @throws ShardHalted, ShardError
   */
  private async stayHalted({ value, modRevision }: KeyValue): Promise<void> {
    const { reason, waitMs, emptyWaitMs } = decodeHalted(value);
    if (this.positions !== undefined && this.store.engine.isShared) await this.showWaiting();
    const now = this.clock.now();
    this.haltedSince ??= now;
    this.emptySince = emptyWaitMs === undefined ? undefined : (this.emptySince ?? now);
    if (waitMs === undefined && emptyWaitMs === undefined) this.halt(reason);
    const servedAt = waitMs === undefined ? this.emptySince! + emptyWaitMs! : this.haltedSince + waitMs;
    if (servedAt > now) this.halt(reason, servedAt);
    const compares = [{ key: HALTED_KEY, modRevision }];
    await this.store.txn({ compares, changes: [{ delete: HALTED_KEY }] });
    this.forget();
  }

  /** Lets `holdfast shards restore` see that a process runs. All workers share one key, to keep writes rare. */
  private async showWaiting(): Promise<void> {
    const { store, clock } = this;
    const modRevision = (await store.get(WAITING_KEY))?.modRevision ?? 0;
    if (modRevision !== this.waiting.modRevision) this.waiting = { modRevision, since: clock.now() };
    if (modRevision !== 0 && clock.now() - this.waiting.since < LIMITS.leaseTtlMs / 4) return;
    const lease = await store.grantLease(LIMITS.leaseTtlMs);
    const changes = [{ put: WAITING_KEY, value: new Uint8Array(0), lease }];
    await store.txn({ compares: [{ key: WAITING_KEY, modRevision }], changes });
  }

  /**
   * Records the shard's position outside the shard, if there have been commits since it was last recorded.
   * Returns whether it did.
   * @param isLeaving the process is about to stop, so there may be no later call
   */
  async remember(terms: SeenTerms, inShards: boolean, isLeaving: boolean): Promise<boolean> {
    const { position, clock } = this;
    const revision = Math.max(...terms.committed.values(), this.view.newest?.modRevision ?? 0);
    if (position === undefined || revision <= position.revision || this.isFound) return false;
    if (!isLeaving && clock.now() - this.rememberedAt < LIMITS.positionEveryMs) return false;
    this.rememberedAt = clock.now();
    const entry = this.lastEntry(terms) ?? position.entry;
    const next = { ...position, revision, entry, record: this.view.newest };
    this.position = next;
    const write = (): Promise<void> => this.positions!.write(this.store.name, next, inShards);
    const written = isLeaving ? this.remembered.then(write) : write();
    this.remembered = written.catch(() => undefined);
    await written;
    return true;
  }

  /**
   * Accepting another shard's copy marks this shard too, which outdates all positions with the old mark.
   * @throws ShardError
   */
  async refreshMark(termKey: string): Promise<void> {
    const { position } = this;
    const { mark } = await readMark(this.store);
    if (position === undefined || compareMarks(mark, position) <= 0) return;
    // If the term is gone, this shard may be the restored one, and what is known about it no longer holds.
    if ((await this.store.confirm(termKey)) !== 0 && this.position === position)
      this.position = { ...position, floor: undefined, ...mark, revision: 0 };
  }

  /** Only owners count: a copy has either an owner's journal, or slot records from before it took them. */
  private lastEntry({ living, committed }: SeenTerms): Position | undefined {
    for (const [term] of [...committed].sort(([, a], [, b]) => b - a))
      for (const { record } of this.view.records.values())
        if (record.owner === term) return { term, seq: living.get(term)!.seq };
    return undefined;
  }

  /**
   * Compares the shard with its recorded positions. Those are read first, so a shard that was not restored
   * can't be behind them.
   */
  private async comparePosition(positions: ShardPositions): Promise<void> {
    const id = await shardId(this.store, positions.newId());
    const remembered = await positions.read(this.store.name, id);
    const { revision } = await this.store.range(RESTORES_KEY, `${RESTORES_KEY}\0`, { limit: 1 });
    const now = { id, ...(await readMark(this.store)).mark, revision };
    const newer = remembered.find((before) => isOlder(now, before));
    if (newer !== undefined)
      this.report(`the store is at revision ${revision}, but was at ${newer.revision} before`);
    const sinceRestore = remembered.filter((before) => compareMarks(now, before) === 0);
    await Promise.all(sinceRestore.map((before) => this.compareWrites(before)));
    const newest = sinceRestore.sort((a, b) => a.revision - b.revision).at(-1);
    this.position = { ...now, revision: 0, entry: newest?.entry };
  }

  private async compareWrites(writes: LastWrites): Promise<void> {
    const lost = await findLostWrite(this.store, writes);
    if (lost !== undefined) this.report(lost);
  }

  private compareRevision(revision: number): void {
    if (revision < this.revision)
      this.report(`the store went back from revision ${this.revision} to ${revision}`);
  }

  /**
   * A copy can have a newer revision (`etcdutl snapshot restore --bump-revision`,
   * or writes since then). Its slot records are still old.
   */
  private async compareRecords(): Promise<void> {
    // The record of a slot that has moved to another shard is gone; in an older copy it is there.
    const seen = [...this.view.records, ...this.view.moved];
    const known = new Map(seen.map(([slot, { modRevision }]) => [slot, modRevision]));
    // After an outage, requests wait for every round trip here.
    await eachEntry(
      this.store,
      SLOT_PREFIX,
      { keysOnly: true, pageKeys: LIMITS.slots },
      ({ key, modRevision }) => {
        const slot = Number(key.slice(SLOT_PREFIX.length));
        const before = known.get(slot) ?? 0;
        if (modRevision < before)
          this.report(`the record of slot ${slot} went back from revision ${before} to ${modRevision}`);
      },
    );
  }

  private halt(reason: string, servedAt?: number): never {
    this.forget();
    throw new ShardHalted(reason, servedAt);
  }

  /** Drops what was known about the store, because the operator decides which data is valid. */
  private forget(): void {
    this.revision = 0;
    this.seqs.clear();
    this.ownEntry = undefined;
    this.found = undefined;
    this.position = undefined;
    this.view.forget();
  }
}
