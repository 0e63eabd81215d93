/**
 * Reads the checkpoints of many slots, a few pages ahead of whoever loads them. So the store works
 * while the worker does, and no more than these pages are in memory.
 */
import { LIMITS } from '../../platform/limits.ts';
import type { KeyValue, Reader } from '../../storage/store.ts';
import { checkpointKey, type CheckpointRef, slotOfCheckpointKey } from '../../storage/slots/records.ts';

/** Number of reads that run at the same time. */
const PARALLEL_READS = 4;

/** A slot, and the record that names its checkpoint. */
interface Checkpointed {
  readonly slot: number;
  readonly record: { readonly checkpoint: CheckpointRef | null };
}

export class CheckpointReads {
  private readonly store: Pick<Reader, 'getMany'>;
  /** The keys of all chunks, as many in each page as one reply can carry. */
  private readonly pages: string[][] = [];
  /** By slot: how many pages have to be read for its last chunk. */
  private readonly pagesNeeded = new Map<number, number>();
  private pagesRead = 0;
  private readonly running: Promise<readonly KeyValue[]>[] = [];
  /** By slot: what was read and not asked for yet. */
  private readonly chunks = new Map<number, Uint8Array[]>();

  /** Begins to read. @param slots in the order in which they will be asked for */
  constructor(store: Pick<Reader, 'getMany'>, slots: readonly Checkpointed[]) {
    this.store = store;
    const { pages } = this;
    let room = 0;
    for (const { slot, record } of slots) {
      const { checkpoint } = record;
      if (checkpoint === null) continue;
      const bytes = Math.ceil(checkpoint.bytes / checkpoint.chunks);
      for (let chunk = 0; chunk < checkpoint.chunks; chunk++) {
        if (room < bytes || pages[pages.length - 1].length === LIMITS.txnOpsMax) {
          pages.push([]);
          room = LIMITS.pageBytesMax;
        }
        pages[pages.length - 1].push(checkpointKey(slot, checkpoint, chunk));
        room -= bytes;
      }
      this.pagesNeeded.set(slot, pages.length);
      this.chunks.set(slot, []);
    }
    this.readAhead();
  }

  /** Returns those chunks of the slot's checkpoint that exist. Once for each slot. @throws ShardError */
  async chunksOf(slot: number): Promise<Uint8Array[]> {
    for (; this.pagesRead < (this.pagesNeeded.get(slot) ?? 0); this.pagesRead++) {
      this.readAhead();
      for (const { key, value } of await this.running.shift()!)
        this.chunks.get(slotOfCheckpointKey(key))!.push(value);
    }
    const chunks = this.chunks.get(slot) ?? [];
    this.chunks.delete(slot);
    return chunks;
  }

  private readAhead(): void {
    const { pages, pagesRead, running } = this;
    for (const keys of pages.slice(pagesRead + running.length, pagesRead + PARALLEL_READS)) {
      const read = this.store.getMany(keys);
      // It fails when its turn has come, which may be never.
      read.catch(() => undefined);
      running.push(read);
    }
  }
}
