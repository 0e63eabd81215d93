/**
 * Finishes moves of slots to other shards, when the owner died or lost the slot's state halfway through.
 *
 *   record deleted here, move pending ──the owner creates the record there──► moved
 *        │                                                                      │
 *        ├── the owner's term there is over: any worker copies the slot's    ▼
 *        │   checkpoint and creates the record in that term's name,    the checkpoint here
 *        │   and the term's successor takes over                       is deleted
 *        └── the term lives, but its worker has lost the slot's state:
 *            that worker copies the checkpoint and creates the record
 *
 * A move can't be finished twice. The slot's epoch rises with each move, and once a shard has had the
 * slot, it always keeps either the slot's record or the record of its next move, with a higher epoch.
 */
import { LIMITS } from '../../../platform/limits.ts';
import {
  checkpointKey,
  checkpointPrefix,
  decodeMovedRecord,
  encodeRecord,
  movedKey,
  type MovedRecord,
  RESTORES_KEY,
  slotKey,
  type SlotRecord,
  termKey,
} from '../../../storage/slots/records.ts';
import {
  type Change,
  type Compare,
  getMany,
  newestReader,
  prefixEnd,
  type ShardStore,
} from '../../../storage/store.ts';
import type { SlotRegistry } from '../../ops/slots/slot-registry.ts';
import type { SeenMove, SlotView } from '../../shard/view/slot-view.ts';
import type { ShardWith } from '../../term/shard-with.ts';
import { CheckpointReads } from '../takeover/checkpoint-reads.ts';

export interface FinisherHost {
  readonly slots: Pick<SlotRegistry, 'keeps'>;
  shardNamed(name: string): ShardWith<'store' | 'currentTerm'> | undefined;
}

interface Pending extends SeenMove {
  readonly slot: number;
}

/** Each move needs three reads: the slot's two records, and its owner's term. */
const MOVES_A_READ = Math.floor((LIMITS.txnOpsMax - 1) / 3);

export class MoveFinisher {
  private readonly store: ShardStore;
  private readonly view: SlotView;
  private readonly host: FinisherHost;

  /** @param store the shard that the slots left @param view the worker's copy of that shard's records */
  constructor(store: ShardStore, view: SlotView, host: FinisherHost) {
    this.store = store;
    this.view = view;
    this.host = host;
  }

  /** @param deletes whether this worker also deletes the checkpoints of finished moves @throws ShardError */
  async finish(deletes: boolean): Promise<void> {
    const byShard = new Map<string, Pending[]>();
    for (const [slot, move] of this.view.moved) {
      if (!move.record.pending) continue;
      const others = byShard.get(move.record.shard) ?? [];
      byShard.set(move.record.shard, others);
      others.push({ slot, ...move });
    }
    for (const [shard, moves] of byShard)
      for (let at = 0; at < moves.length; at += MOVES_A_READ)
        await this.finishSome(shard, moves.slice(at, at + MOVES_A_READ), deletes);
  }

  private async finishSome(shard: string, moves: readonly Pending[], deletes: boolean): Promise<void> {
    const target = this.host.shardNamed(shard);
    if (target === undefined) return;
    const keys = moves.flatMap(({ slot, record }) => [slotKey(slot), movedKey(slot), termKey(record.term)]);
    const entries = await getMany(target.store, [...new Set(keys), RESTORES_KEY]);
    const found = new Map(entries.map((entry) => [entry.key, entry]));
    const done: Pending[] = [];
    for (const move of moves) {
      const { slot, record } = move;
      const movedOn = found.get(movedKey(slot));
      if (found.has(slotKey(slot)) || (movedOn && decodeMovedRecord(movedOn.value).epoch > record.epoch)) {
        done.push(move);
        continue;
      }
      const lives = found.has(termKey(record.term));
      const isOwn = target.currentTerm?.id === record.term && !this.host.slots.keeps(slot);
      const unchanged = [movedKey(slot), RESTORES_KEY].map((key) => ({
        key,
        modRevision: found.get(key)?.modRevision ?? 0,
      }));
      if (!lives || isOwn) await this.create(target.store, move, unchanged, lives);
    }
    if (deletes) await this.forget(done);
  }

  /** Creates the slot's record in its new shard, from the checkpoint in this one. */
  private async create(
    to: ShardStore,
    move: Pending,
    unchanged: readonly Compare[],
    lives: boolean,
  ): Promise<void> {
    const { slot, record } = move;
    const { checkpoint, epoch, term } = record;
    const [chunks, current] = await Promise.all([
      new CheckpointReads(newestReader(this.store), [move]).chunksOf(slot),
      this.store.get(movedKey(slot)),
    ]);
    // A restore of this shard can undo the move. Accepting a later restore changes RESTORES_KEY in all shards.
    if (current?.modRevision !== move.modRevision) return;
    // Chunks are missing because another worker has finished the move in the meantime.
    if (chunks.length !== (checkpoint?.chunks ?? 0)) return;
    const isAbsent = { key: slotKey(slot), modRevision: 0 };
    // This move record names the chunks, so that the janitor keeps them until the slot record names them.
    const mark = encodeRecord({ ...record, pending: false });
    const marked = await to.txn({
      compares: [isAbsent, ...unchanged],
      changes: [{ put: movedKey(slot), value: mark }],
    });
    if (!marked.succeeded) return;
    for (const [i, value] of chunks.entries())
      await to.txn({ compares: [], changes: [{ put: checkpointKey(slot, checkpoint!, i), value }] });
    const compares: Compare[] = [isAbsent, { key: movedKey(slot), modRevision: marked.revision }];
    if (!lives) compares.push({ key: termKey(term), modRevision: 0 });
    // If the term lives, it will write effects for the slot.
    const created: SlotRecord = {
      epoch,
      owner: term,
      next: null,
      checkpoint,
      segments: [{ term, from: 1, to: null }],
    };
    const changes: Change[] = [
      { put: slotKey(slot), value: encodeRecord(created) },
      { delete: movedKey(slot) },
    ];
    await to.txn({ compares, changes });
  }

  /** Deletes the checkpoints of finished moves. The move records stay, to show where the slots went. */
  private async forget(done: readonly Pending[]): Promise<void> {
    if (done.length === 0) return;
    const compares: Compare[] = [];
    const changes: Change[] = [];
    const written: { slot: number; record: MovedRecord }[] = [];
    for (const { slot, record, modRevision } of done) {
      const after = { ...record, checkpoint: null, pending: false };
      written.push({ slot, record: after });
      compares.push({ key: movedKey(slot), modRevision });
      changes.push({ put: movedKey(slot), value: encodeRecord(after) });
      if (record.checkpoint === null) continue;
      const prefix = checkpointPrefix(slot, record.checkpoint);
      changes.push({ delete: prefix, upTo: prefixEnd(prefix) });
    }
    const { succeeded, revision } = await this.store.txn({ compares, changes });
    if (succeeded) this.view.movesWritten(written, revision);
    else this.view.distrust();
  }
}
