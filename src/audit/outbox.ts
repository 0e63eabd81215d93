/**
 * Reads the trail entries of one shard in the order in which they were committed. Each
 * term writes its own (docs/internals/journal.md, "Entries of the audit trail").
 *
 *   terms ─► a page of each ─► merged by revision, up to where all of them were read
 */
import { LIMITS } from '../platform/limits.ts';
import type { Pager } from '../storage/pager.ts';
import { TRAIL_PREFIX } from '../storage/slots/records.ts';
import { type KeyValue, type Page, pagerOf, prefixEnd, type ShardStore } from '../storage/store.ts';
import { TermFinder } from '../storage/term-finder.ts';
import { passEntries } from '../storage/trail/entries.ts';
import { type Position, readHistory } from '../storage/trail/readers.ts';

interface Stream {
  /** The first key to read. */
  from: string;
  pager?: Pager<Page>;
  /** The term has entries from before the position, which are skipped first. */
  mustSeek: boolean;
  /** Read, but not returned yet. */
  entries: KeyValue[];
  /** Everything up to this revision was read. */
  complete: number;
  /** The next page, which arrives while the caller works on the last one. */
  ahead: Promise<Page> | undefined;
}

/** Calls must not overlap. */
export class Outbox {
  readonly store: ShardStore;
  /** Of the last entry that was returned. */
  position: Position;
  /** Everything up to this revision was returned. */
  complete = 0;
  /** The shard's revision at the last call of `refresh`. */
  seen = 0;
  private readonly streams = new Map<string, Stream>();
  private readonly finder: TermFinder;

  constructor(store: ShardStore, position: Position) {
    this.store = store;
    this.position = position;
    this.finder = new TermFinder(store, TRAIL_PREFIX);
  }

  /** Lets `next` return all entries that have been committed by now. @throws ShardError */
  async refresh(): Promise<void> {
    const { terms, revision } = await this.finder.find();
    // The shard was restored, and no operator has accepted that yet.
    if (revision < Math.max(this.seen, this.position.revision)) this.startOver(this.position.history);
    for (const [prefix, { entries }] of this.streams)
      if (entries.length === 0 && !terms.has(prefix)) this.streams.delete(prefix);
    for (const [prefix, oldest] of terms) {
      if (this.streams.has(prefix)) continue;
      const mustSeek = oldest.modRevision <= this.position.revision;
      this.streams.set(prefix, { from: oldest.key, mustSeek, entries: [], complete: 0, ahead: undefined });
    }
    this.seen = revision;
  }

  /** Returns the next entries, about one page per term, or none once `seen` is reached. @throws ShardError */
  async next(): Promise<KeyValue[]> {
    for (;;) {
      await this.readPages();
      // Checked after the reads, so that no restore can come between the check and them.
      const history = await readHistory(this.store);
      if ((this.position.history ?? history) !== history) {
        this.startOver(history);
        await this.refresh();
        continue;
      }
      this.complete = Math.min(this.seen, ...Array.from(this.streams.values(), ({ complete }) => complete));
      const entries = this.takeUpTo(this.complete);
      this.position = { revision: entries.at(-1)?.modRevision ?? this.position.revision, history };
      if (entries.length > 0 || this.complete === this.seen) return entries;
    }
  }

  /** The position belongs to another history. Reading entries twice is harmless, because chains skip them. */
  private startOver(history: string | undefined): void {
    this.position = { revision: 0, history };
    this.complete = 0;
    this.seen = 0;
    this.streams.clear();
  }

  private async readPages(): Promise<void> {
    const empty = [...this.streams].filter(([, one]) => one.entries.length === 0 && one.complete < this.seen);
    // No read may outlive this call, or it would change its stream during the next one.
    const results = await Promise.allSettled(empty.map(([prefix, stream]) => this.read(prefix, stream)));
    for (const result of results) if (result.status === 'rejected') throw result.reason;
  }

  private async read(prefix: string, stream: Stream): Promise<void> {
    const { revision } = this.position;
    if (stream.mustSeek)
      for await (const from of passEntries(this.store, stream.from, revision)) stream.from = from;
    stream.mustSeek = false;
    const pager = (stream.pager ??= pagerOf(this.store, stream.from, prefixEnd(prefix)));
    const request = (): Promise<Page> => pager.next(LIMITS.trailPageEntries);
    const pending = stream.ahead ?? request();
    stream.ahead = undefined;
    const page = await pending;
    const last = page.entries.at(-1);
    stream.entries = page.entries.filter(({ modRevision }) => modRevision > revision);
    stream.complete = page.more && last !== undefined ? last.modRevision : page.revision;
    if (!page.more || stream.complete >= this.seen) return;
    stream.ahead = request();
    // The call that needs the page reports its failure.
    stream.ahead.catch(() => undefined);
  }

  private takeUpTo(revision: number): KeyValue[] {
    const taken: KeyValue[] = [];
    for (const { entries } of this.streams.values()) {
      const count = entries.findIndex(({ modRevision }) => modRevision > revision);
      taken.push(...entries.splice(0, count < 0 ? entries.length : count));
    }
    return taken.sort((a, b) => a.modRevision - b.modRevision);
  }
}
