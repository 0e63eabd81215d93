/**
 * The heads of the published chains, as stored in the publishers' home. A head is stored only after Kafka has its
 * events, and never goes back. Every process derives the same events from the same records, so two processes that
 * publish a slot at the same time cause duplicates and nothing worse.
 */
import { LIMITS } from '../../platform/limits.ts';
import { PUBLISHER_HEADS_PREFIX, publisherHeadsKey } from '../../storage/slots/records.ts';
import { type Change, eachEntry, type KeyValue, type ShardStore } from '../../storage/store.ts';
import { type Head, SLOTS } from '../heads.ts';

/** `hash` is '' if the slot has no event yet. Older versions ignore `revision`. */
type StoredHead = [
  slot: number,
  number: number,
  place: number,
  unfinished: 0 | 1,
  hash: string,
  shard: string,
  revision?: number,
];

/** Returns, by slot, 1 if the slot belongs to member `index` of `count`. */
export function shareOf(index: number, count: number): Uint8Array {
  const share = new Uint8Array(SLOTS);
  for (let key = index; firstSlotOf(key) < SLOTS; key += count)
    share.fill(1, firstSlotOf(key), firstSlotOf(key + 1));
  return share;
}

function firstSlotOf(key: number): number {
  return key * LIMITS.publisherSlotsPerKey;
}

function keyOf(slot: number): number {
  return Math.floor(slot / LIMITS.publisherSlotsPerKey);
}

/** Returns the heads of all slots. @throws ShardError */
export async function readHeads(home: ShardStore): Promise<Map<number, Head>> {
  const heads = new Map<number, Head>();
  await eachEntry(home, PUBLISHER_HEADS_PREFIX, {}, ({ value }) => {
    for (const [slot, head] of decode(value)) heads.set(slot, head);
  });
  return heads;
}

/** Splits keys of heads into groups that fit into one transaction. */
export function inTransactions<Item>(items: readonly Item[]): Item[][] {
  const size = LIMITS.publisherHeadsPerTxn;
  return Array.from({ length: Math.ceil(items.length / size) }, (_, i) =>
    items.slice(i * size, (i + 1) * size),
  );
}

/** The heads of one share. */
export class StoredHeads {
  /** The furthest head of each slot that is known to be in Kafka. */
  readonly heads = new Map<number, Head>();
  private readonly home: ShardStore;
  /** By key: the mod revision at which its stored heads were merged into `heads`. */
  private readonly revisions = new Map<string, number>();
  private readonly unrecorded = new Set<number>();
  private readonly unfinished = new Set<number>();

  constructor(home: ShardStore) {
    this.home = home;
  }

  /** Whether a head that is not recorded yet is in the middle of an effect. */
  get hasUnfinished(): boolean {
    return this.unfinished.size > 0;
  }

  /** @throws ShardError */
  async load(share: Uint8Array): Promise<void> {
    await eachEntry(this.home, PUBLISHER_HEADS_PREFIX, {}, (entry) => {
      const key = Number(entry.key.slice(PUBLISHER_HEADS_PREFIX.length));
      if (share[firstSlotOf(key)] === 1) this.merge(entry);
    });
  }

  /** Takes heads whose events are in Kafka. */
  advance(heads: Iterable<readonly [number, Head]>): void {
    for (const [slot, head] of heads) {
      if (!this.keepIfLater(slot, head)) continue;
      this.unrecorded.add(keyOf(slot));
      if (head.unfinished) this.unfinished.add(slot);
      else this.unfinished.delete(slot);
    }
  }

  /** For when the home may have been restored, and has lost heads that were recorded. */
  recordAllAgain(): void {
    for (const slot of this.heads.keys()) this.unrecorded.add(keyOf(slot));
  }

  /** @throws ShardError */
  async record(): Promise<void> {
    for (const keys of inTransactions([...this.unrecorded])) {
      const names = keys.map(publisherHeadsKey);
      for (let isWritten = false; !isWritten;) {
        const { succeeded, revision, found } = await this.home.txn({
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
    this.unfinished.clear();
  }

  private merge({ key, value, modRevision }: KeyValue): void {
    for (const [slot, head] of decode(value)) this.keepIfLater(slot, head);
    this.revisions.set(key, modRevision);
  }

  private keepIfLater(slot: number, head: Head): boolean {
    const known = this.heads.get(slot);
    const order =
      known === undefined
        ? 1
        : head.number - known.number ||
          head.place - known.place ||
          Number(known.unfinished) - Number(head.unfinished);
    if (order > 0) this.heads.set(slot, head);
    return order > 0;
  }

  private changeOf(key: number): Change {
    const rows: StoredHead[] = [];
    for (let slot = firstSlotOf(key); slot < firstSlotOf(key + 1); slot++) {
      const head = this.heads.get(slot);
      if (head === undefined) continue;
      const { number, place, unfinished, hash = '', shard, revision } = head;
      const row: StoredHead = [slot, number, place, unfinished ? 1 : 0, hash, shard];
      if (revision !== undefined) row.push(revision);
      rows.push(row);
    }
    return { put: publisherHeadsKey(key), value: Buffer.from(JSON.stringify(rows)), unwatched: true };
  }
}

function decode(value: Uint8Array): [number, Head][] {
  const rows = JSON.parse(Buffer.from(value).toString()) as StoredHead[];
  return rows.map(([slot, number, place, unfinished, hash, shard, revision]) => [
    slot,
    { number, place, unfinished: unfinished === 1, hash: hash || undefined, shard, revision },
  ]);
}
