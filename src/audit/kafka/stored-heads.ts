/**
 * The heads of the published chains, in a shard or in the summary. A head is stored only after Kafka has its
 * events, and never goes back. Every process derives the same events from the same records, so two processes that
 * publish a slot at the same time cause duplicates and nothing worse.
 */
import { LIMITS } from '../../platform/limits.ts';
import {
  type Change,
  eachChangedAfter,
  eachEntry,
  type KeyValue,
  type ShardStore,
} from '../../storage/store.ts';
import { type Head, SLOT_COUNT_MAX } from '../heads.ts';

/** `hash` is '' if the slot has no event yet. */
type StoredHead = [
  slot: number,
  number: number,
  ordinal: number,
  unfinished: 0 | 1,
  hash: string,
  shard: string,
  revision?: number,
];

/** Returns, by slot, 1 if the slot belongs to member `index` of `count`. */
export function shareOf(index: number, count: number): Uint8Array {
  const share = new Uint8Array(SLOT_COUNT_MAX);
  for (let key = index; firstSlotOf(key) < SLOT_COUNT_MAX; key += count)
    share.fill(1, firstSlotOf(key), firstSlotOf(key + 1));
  return share;
}

function firstSlotOf(key: number): number {
  return key * LIMITS.publisherSlotsPerKey;
}

function keyOf(slot: number): number {
  return Math.floor(slot / LIMITS.publisherSlotsPerKey);
}

/** @throws ShardError */
export async function readHeads(store: ShardStore, prefix: string): Promise<Map<number, Head>> {
  const heads = new Map<number, Head>();
  await eachEntry(store, prefix, {}, ({ value }) => {
    for (const [slot, head] of decode(value)) heads.set(slot, head);
  });
  return heads;
}

/** Returns the furthest head of each slot. */
export function latestOf(all: readonly ReadonlyMap<number, Head>[]): Map<number, Head> {
  const latest = new Map<number, Head>();
  for (const heads of all) for (const [slot, head] of heads) keepIfLater(latest, slot, head);
  return latest;
}

function keepIfLater(heads: Map<number, Head>, slot: number, head: Head): boolean {
  const known = heads.get(slot);
  const order =
    known === undefined
      ? 1
      : head.number - known.number ||
        head.ordinal - known.ordinal ||
        Number(known.unfinished) - Number(head.unfinished);
  if (order > 0) heads.set(slot, head);
  return order > 0;
}

/** Splits items into groups that fit into one transaction. */
export function inGroups<Item>(items: readonly Item[], size: number): Item[][] {
  return Array.from({ length: Math.ceil(items.length / size) }, (_, i) =>
    items.slice(i * size, (i + 1) * size),
  );
}

/** The heads under one prefix of a shard. Several processes may write them at the same time. */
export class StoredHeads {
  /** The furthest head of each slot that is known to be in Kafka. */
  readonly heads = new Map<number, Head>();
  private readonly store: ShardStore;
  private readonly prefix: string;
  /** By key: the mod revision at which its stored heads were merged into `heads`. */
  private readonly revisions = new Map<string, number>();
  private readonly unrecorded = new Set<number>();
  private refreshedTo = 0;

  constructor(store: ShardStore, prefix: string) {
    this.store = store;
    this.prefix = prefix;
  }

  /** Merges the heads that were stored since the last call. @throws ShardError */
  async refresh(): Promise<void> {
    const read = (after: number): Promise<number> =>
      eachChangedAfter(this.store, this.prefix, after, (entry) => this.merge(entry));
    const revision = await read(this.refreshedTo);
    // A restore takes the revision back.
    this.refreshedTo = revision < this.refreshedTo ? await read(0) : revision;
  }

  /** Takes heads whose events are in Kafka. */
  advance(heads: Iterable<readonly [number, Head]>): void {
    for (const [slot, head] of heads)
      if (keepIfLater(this.heads, slot, head)) this.unrecorded.add(keyOf(slot));
  }

  /** For when the shard may have been restored, and has lost heads that were recorded. */
  recordAllAgain(): void {
    for (const slot of this.heads.keys()) this.unrecorded.add(keyOf(slot));
  }

  /** Returns whether there was anything to write. Calls must not overlap with `advance`. @throws ShardError */
  async record(): Promise<boolean> {
    const groups = inGroups([...this.unrecorded], LIMITS.publisherHeadsPerTxn);
    for (const keys of groups) {
      const names = keys.map((key) => this.nameOf(key));
      for (let isWritten = false; !isWritten;) {
        const { succeeded, revision, found } = await this.store.txn({
          compares: names.map((key) => ({ key, modRevision: this.revisions.get(key) ?? 0 })),
          changes: keys.map((key) => this.changeOf(key)),
          orElseGet: names,
        });
        for (const name of names) this.revisions.set(name, succeeded ? revision : 0);
        for (const entry of found) this.merge(entry);
        isWritten = succeeded;
      }
      for (const key of keys) this.unrecorded.delete(key);
    }
    return groups.length > 0;
  }

  private merge({ key, value, modRevision }: KeyValue): void {
    for (const [slot, head] of decode(value)) keepIfLater(this.heads, slot, head);
    this.revisions.set(key, modRevision);
  }

  private nameOf(key: number): string {
    return this.prefix + String(key).padStart(4, '0');
  }

  private changeOf(key: number): Change {
    const rows: StoredHead[] = [];
    for (let slot = firstSlotOf(key); slot < firstSlotOf(key + 1); slot++) {
      const head = this.heads.get(slot);
      if (head === undefined) continue;
      const { number, ordinal, unfinished, hash = '', shard, revision } = head;
      const row: StoredHead = [slot, number, ordinal, unfinished ? 1 : 0, hash, shard];
      if (revision !== undefined) row.push(revision);
      rows.push(row);
    }
    return { put: this.nameOf(key), value: Buffer.from(JSON.stringify(rows)), unwatched: true };
  }
}

function decode(value: Uint8Array): [number, Head][] {
  const rows = JSON.parse(Buffer.from(value).toString()) as StoredHead[];
  return rows.map(([slot, number, ordinal, unfinished, hash, shard, revision]) => [
    slot,
    { number, ordinal, unfinished: unfinished === 1, hash: hash || undefined, shard, revision },
  ]);
}
