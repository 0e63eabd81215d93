/**
 * Keeps a shard small. Deletes journals and checkpoints of dead terms that no slot
 * record names, and decides when to compact the store's history and to check how
 * full the store is.
 */
import type { Clock } from '../../platform/clock.ts';
import { LIMITS } from '../../platform/limits.ts';
import { eachEntry, prefixEnd, type ShardStore } from '../../storage/store.ts';
import {
  CHECKPOINT_PREFIX,
  type CheckpointRef,
  checkpointPrefix,
  decodeMovedRecord,
  decodeSlotRecord,
  HOMES_PREFIX,
  JOURNAL_PREFIX,
  journalPrefix,
  MOVED_PREFIX,
  SLOT_PREFIX,
  termKey,
} from '../../storage/slots/records.ts';
import { ownerToLookUp } from '../../storage/slots/longest-ttl.ts';
import type { BackgroundTasks } from './background-tasks.ts';
import { Compactor } from './compactor.ts';
import { StorageSpace } from './storage-space.ts';
import type { ShardReport } from '../shard-report.ts';
import { readTerms } from '../takeover/takeover.ts';

export class Janitor {
  readonly space: StorageSpace;

  private readonly store: ShardStore;
  private readonly clock: Clock;
  private readonly tasks: BackgroundTasks;
  private readonly compactor: Compactor;
  private compactedAt = 0;
  private sweptAt = 0;
  /** False if the last sweep failed. The next one is then due sooner. */
  private isSwept = true;
  private statusAt = 0;

  /**
   * @param isFirst whether this is the first worker of its process, the only one that logs how full the
   * store is
   */
  constructor(store: ShardStore, clock: Clock, report: Pick<ShardReport, 'log' | 'tasks'>, isFirst: boolean) {
    this.store = store;
    this.clock = clock;
    this.space = new StorageSpace(store, isFirst ? report : undefined);
    this.tasks = report.tasks;
    this.compactor = new Compactor(store, clock, report.tasks);
  }

  /**
   * Runs the tasks that are due. Never rejects.
   * @param workers how many workers share the shard
   * @param isOldest whether this worker does the work that is needed only once for the shard
   * @param recordsAreCurrent whether the records of this worker's slots no longer name dead terms
   */
  async tidy(workers: number, isOldest: boolean, recordsAreCurrent: boolean): Promise<void> {
    const now = this.clock.now();
    if (now - this.statusAt > LIMITS.statusEveryMs) {
      this.statusAt = now;
      await this.tasks.run('size_check', () => this.space.check(workers));
    }
    const { watchFailure } = this.store;
    if (watchFailure === undefined) this.tasks.succeeded('watch');
    else this.tasks.failed('watch', watchFailure);
    if (!isOldest) {
      this.tasks.clear('compaction');
      this.tasks.clear('cleanup');
      return;
    }
    if (now - this.compactedAt > LIMITS.compactEveryMs) {
      this.compactedAt = now;
      void this.compactor.compact();
    }
    const sweepEveryMs =
      this.space.state === 'enough' && this.isSwept ? LIMITS.sweepEveryMs : LIMITS.statusEveryMs;
    if (recordsAreCurrent && now - this.sweptAt > sweepEveryMs) {
      this.sweptAt = now;
      this.isSwept = await this.tasks.run('cleanup', () => this.sweep());
    }
  }

  /**
   * Deletes journals and checkpoints that are no longer needed. The order of the reads matters: first
   * which terms have a journal or checkpoint, then which terms are living, and last what the records
   * name. A term that has a journal and is not living stays dead, so no record can start to name it
   * later.
   */
  private async sweep(): Promise<void> {
    const journals = await this.journalTerms();
    const prefixes = await this.checkpointPrefixes();
    const { living } = await readTerms(this.store);
    const deadTerms = journals.filter((term) => !living.has(term));
    const deadCheckpoints = [...prefixes].filter((prefix) => !living.has(termOfCheckpoint(prefix)));
    if (deadTerms.length === 0 && deadCheckpoints.length === 0) return;
    const named = await this.readNamedInRecords();
    for (const term of deadTerms) if (!named.terms.has(term)) await this.deleteOf(term, journalPrefix(term));
    for (const prefix of deadCheckpoints)
      if (!named.checkpoints.has(prefix)) await this.deleteOf(termOfCheckpoint(prefix), prefix);
  }

  /** Deletes the keys with this prefix, unless `term` is living. */
  private async deleteOf(term: string, prefix: string): Promise<void> {
    await this.store.txn({
      compares: [{ key: termKey(term), modRevision: 0 }],
      changes: [{ delete: prefix, upTo: prefixEnd(prefix) }],
    });
  }

  /**
   * Reads which terms and checkpoints the slot records name. The records may come from different
   * revisions. That is safe, because a record can stop naming a dead term during the read, but can't
   * start to. A slot that moves to another shard keeps its checkpoint here until it has one there.
   */
  private async readNamedInRecords(): Promise<{ terms: Set<string>; checkpoints: Set<string> }> {
    const terms = new Set<string>();
    const checkpoints = new Set<string>();
    const name = (slot: string, checkpoint: CheckpointRef | null): void => {
      if (checkpoint !== null) checkpoints.add(checkpointPrefix(Number(slot), checkpoint));
    };
    await eachEntry(this.store, HOMES_PREFIX, {}, ({ key, value }) => {
      if (key.startsWith(MOVED_PREFIX)) {
        const { term, checkpoint } = decodeMovedRecord(value);
        terms.add(term);
        return name(key.slice(MOVED_PREFIX.length), checkpoint);
      }
      if (!key.startsWith(SLOT_PREFIX)) return;
      const record = decodeSlotRecord(value);
      for (const { term } of record.segments) terms.add(term);
      // Keep the journal of the last owner: its first entry shows whether that version recorded TTLs.
      terms.add(ownerToLookUp(record) ?? '');
      name(key.slice(SLOT_PREFIX.length), record.checkpoint);
    });
    return { terms, checkpoints };
  }

  /** Finds the terms that have a journal, with one small read for each. */
  private async journalTerms(): Promise<string[]> {
    const terms: string[] = [];
    let from = JOURNAL_PREFIX;
    for (;;) {
      const page = await this.store.range(from, prefixEnd(JOURNAL_PREFIX), { limit: 1, keysOnly: true });
      if (page.entries.length === 0) return terms;
      const { key } = page.entries[0];
      const term = key.slice(JOURNAL_PREFIX.length, key.lastIndexOf('/'));
      terms.push(term);
      from = prefixEnd(journalPrefix(term));
    }
  }

  /** Finds the prefixes of all checkpoints, including incomplete ones. */
  private async checkpointPrefixes(): Promise<Set<string>> {
    const prefixes = new Set<string>();
    await eachEntry(this.store, CHECKPOINT_PREFIX, { keysOnly: true }, ({ key }) => {
      prefixes.add(key.slice(0, key.lastIndexOf('/') + 1));
    });
    return prefixes;
  }
}

/** The term that made the checkpoint with this prefix. */
function termOfCheckpoint(prefix: string): string {
  return prefix.slice(prefix.indexOf('/', CHECKPOINT_PREFIX.length) + 1, prefix.lastIndexOf('-'));
}
