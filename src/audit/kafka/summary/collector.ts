/**
 * Collects each slot's head, its last published event, in the summary, and copies it to the shard that now stores the
 * slot. After a move, a restore or an upgrade, that shard can then continue even a quiet slot's hash chain while all
 * other shards are down.
 */
import {
  decodeMovedRecord,
  MOVED_PREFIX,
  type MovedRecord,
  PUBLISHING_HEADS_PREFIX,
  SUMMARY_HEADS_PREFIX,
} from '../../../storage/slots/records.ts';
import { eachChangedAfter, type ShardStore } from '../../../storage/store.ts';
import { readPublished } from '../../../storage/trail/publishers.ts';
import {
  type Bookmark,
  bookmarkOf,
  passedIn,
  type Position,
  positionIn,
} from '../../../storage/trail/readers.ts';
import type { Stage } from '../../stage.ts';
import { StoredHeads } from '../stored-heads.ts';

interface Source {
  readonly stored: StoredHeads;
  published: Position;
  /** Its move records have been read up to this revision. */
  movesRead: number;
}

/** Calls must not overlap. */
export class Collector {
  /** The summary's stored heads cover all events up to these positions. */
  bookmark: Bookmark;
  private readonly summary: StoredHeads;
  private readonly stage: Stage;
  private readonly sources = new Map<ShardStore, Source>();
  /** The latest move of each slot. */
  private readonly moves = new Map<number, MovedRecord>();
  private stores: readonly ShardStore[] | undefined;

  constructor(home: ShardStore, { positions, histories }: Bookmark, stage: Stage) {
    this.summary = new StoredHeads(home, SUMMARY_HEADS_PREFIX);
    this.bookmark = { positions, histories };
    this.stage = stage.openPart({});
  }

  /** A shard that can't be read keeps its position. Returns whether a head has changed. */
  async collect(stores: readonly ShardStore[]): Promise<boolean> {
    let hasChanged = false;
    await this.stage.attempt('collect', 'the summary of the audit trail cannot be written', async () => {
      if (this.stores === undefined) await this.summary.refresh();
      this.setStores(stores);
      const positions = await Promise.all(stores.map((store) => this.read(store)));
      hasChanged = await this.summary.record();
      this.bookmark = bookmarkOf(stores.map(({ name }, i) => [name, positions[i]]));
      await this.distribute();
    });
    return hasChanged;
  }

  close(): void {
    this.stage.close();
  }

  private setStores(stores: readonly ShardStore[]): void {
    for (const store of this.stores ?? []) {
      if (stores.includes(store)) continue;
      this.sources.delete(store);
      for (const step of ['read', 'write']) this.stage.succeeded(`${step} ${store.name}`);
    }
    this.stores = stores;
  }

  /** Returns the position that the collected heads cover. */
  private async read(store: ShardStore): Promise<Position> {
    let position = positionIn(this.bookmark, store.name);
    await this.stage.attempt(
      `read ${store.name}`,
      'the published heads of a shard cannot be read',
      async () => {
        // The position comes first, because its heads were stored before it.
        const published = await readPublished(store);
        const source = this.sourceOf(store, published);
        await Promise.all([source.stored.refresh(), this.readMoves(store, source)]);
        this.summary.advance(source.stored.heads);
        // A lower position that doesn't change is an outdated record. The summary must not go back to it.
        const isLeftOver =
          published.history === undefined ||
          (published.revision === source.published.revision &&
            published.revision < passedIn(published.history, position));
        if (!isLeftOver) position = published;
        source.published = published;
      },
    );
    return position;
  }

  private sourceOf(store: ShardStore, published: Position): Source {
    let source = this.sources.get(store);
    if (source === undefined || source.published.history !== published.history) {
      source = { stored: new StoredHeads(store, PUBLISHING_HEADS_PREFIX), published, movesRead: 0 };
      this.sources.set(store, source);
    }
    return source;
  }

  private async readMoves(store: ShardStore, source: Source): Promise<void> {
    source.movesRead = await eachChangedAfter(store, MOVED_PREFIX, source.movesRead, ({ key, value }) => {
      const slot = Number(key.slice(MOVED_PREFIX.length));
      const move = decodeMovedRecord(value);
      if (move.epoch > (this.moves.get(slot)?.epoch ?? 0)) this.moves.set(slot, move);
    });
  }

  private async distribute(): Promise<void> {
    const byName = new Map(Array.from(this.sources, ([{ name }, { stored }]) => [name, stored]));
    for (const [slot, head] of this.summary.heads)
      byName.get(this.moves.get(slot)?.shard ?? head.shard)?.advance([[slot, head]]);
    await Promise.all(
      Array.from(byName, ([name, stored]) =>
        this.stage.attempt(`write ${name}`, 'published heads cannot be copied to a shard', () =>
          stored.record(),
        ),
      ),
    );
  }
}
