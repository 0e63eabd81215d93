/**
 * Rebuilds the state of slots after a takeover. First, the effects in the journals that the slot records
 * name are sorted into small groups of slots. Then each group is loaded from its
 * checkpoints, and its effects are replayed while its memory is still in the CPU cache. So the slots
 * become ready step by step, starting with those that requests are waiting for.
 *
 * The effects of a slot are numbered without gaps. An effect that comes too early depends on an effect in
 * another journal, so the replay runs in passes until no effect is early.
 */
import { loadCheckpoint } from '../../../lock/journal/checkpoint.ts';
import { EffectList } from '../../../lock/journal/effect-list.ts';
import { replayEntry } from '../../../lock/journal/replay.ts';
import { Slot } from '../../../lock/slot.ts';
import type { Arenas } from '../../../lock/table/arena.ts';
import { LIMITS } from '../../../platform/limits.ts';
import type { Reader } from '../../../storage/store.ts';
import { CheckpointReads } from './checkpoint-reads.ts';
import { readJournals } from './journal-reads.ts';
import { type OnDamaged, readStartingPoints, type StartingPoint } from './starting-points.ts';
import type { TakenSlot } from './takeover.ts';

/** The most slots that are loaded and replayed together. */
export const SLOTS_PER_GROUP = 32;

export interface Recovered {
  readonly taken: TakenSlot;
  readonly slot: Slot;
  /** The slot's counter in the checkpoint that its record names, or -1 if a later state was loaded. */
  readonly checkpointCounter: number;
  /** The size of the state that was loaded. */
  readonly checkpointBytes: number;
}

/** Checkpoints or journal entries are missing, so the slot can't be served. */
export class RecoveryError extends Error {
  override readonly name = 'RecoveryError';
}

/** The term that recovers the slots. */
interface Successor {
  readonly term: string;
  readonly endedKeepMs: number;
  readonly arenas: Arenas;
  now(): number;
  wallMs(): number;
  /** Lets the thread do its other work. */
  pause?(): Promise<void>;
  readonly onDamaged?: OnDamaged;
}

/** Slots with a higher value are loaded earlier. */
type Urgency = (slot: number) => number;

class Group {
  readonly taken: StartingPoint[] = [];
  /** The slots that are loaded and not yielded yet. */
  readonly loaded: Recovered[] = [];
  readonly effects = new EffectList();

  get bytes(): number {
    return this.taken.reduce((sum, point) => sum + checkpointBytesOf(point), this.effects.bytes);
  }
}

/**
 * Yields the slots in steps of about LIMITS.takeoverStepBytes, and pauses between steps.
 *
 * @param urgencyOf its results can change during the recovery
 * @throws ShardError, JournalError, RecoveryError
 */
export async function* recoverInSteps(
  store: Reader,
  taken: readonly TakenSlot[],
  me: Successor,
  urgencyOf: Urgency,
): AsyncGenerator<Recovered[]> {
  const groups = groupsOf(await readStartingPoints(store, taken, me.term, me.onDamaged), urgencyOf);
  try {
    await readJournals(store, groups);
    yield* loadGroups(store, new Set(groups), me, urgencyOf);
  } catch (error) {
    // The arenas stay in use, and the next attempt loads these slots again.
    for (const { slot } of groups.flatMap((group) => group.loaded)) slot.dispose();
    throw error;
  }
}

async function* loadGroups(
  store: Reader,
  left: Set<Group>,
  me: Successor,
  urgencyOf: Urgency,
): AsyncGenerator<Recovered[]> {
  const beginStep = () => {
    const groups = takeStep(left, urgencyOf);
    const stored = groups.flatMap(({ taken }) => taken.filter(({ chunk }) => chunk === undefined));
    return { groups, reads: new CheckpointReads(store, stored) };
  };
  for (let next = beginStep(); next.groups.length > 0;) {
    const { groups, reads } = next;
    // Read the checkpoints of the next step while this step is being loaded.
    next = beginStep();
    for (const { loaded, taken, effects } of groups) {
      for await (const slot of loadCheckpoints(reads, taken, me)) loaded.push(slot);
      await replay(effects, loaded, me);
    }
    const step = groups.flatMap(({ loaded }) => loaded.splice(0));
    yield step;
    if (next.groups.length > 0) await me.pause?.();
  }
}

/** Slots that requests are waiting for get their own groups, so that other slots don't delay them. */
function groupsOf(taken: readonly StartingPoint[], urgencyOf: Urgency): Group[] {
  const groups: Group[] = [];
  let bytes = 0;
  for (const point of taken.toSorted((a, b) => urgencyOf(b.slot) - urgencyOf(a.slot))) {
    const others = groups.at(-1)?.taken ?? [];
    const isFull = others.length === SLOTS_PER_GROUP || bytes >= LIMITS.takeoverGroupBytes;
    if (others.length === 0 || isFull || urgencyOf(others[0].slot) !== urgencyOf(point.slot)) {
      groups.push(new Group());
      bytes = 0;
    }
    groups.at(-1)!.taken.push(point);
    bytes += checkpointBytesOf(point);
  }
  return groups;
}

/** Removes the groups for the next step from `left`. It picks only from the most urgent ones. */
function takeStep(left: Set<Group>, urgencyOf: Urgency): Group[] {
  const urgencies = Array.from(left, ({ taken }) => Math.max(...taken.map(({ slot }) => urgencyOf(slot))));
  const highest = Math.max(...urgencies);
  const step: Group[] = [];
  let bytes = 0;
  for (const group of [...left].filter((_, i) => urgencies[i] === highest)) {
    if (bytes >= LIMITS.takeoverStepBytes) break;
    bytes += group.bytes;
    step.push(group);
    left.delete(group);
  }
  return step;
}

/** Yields each slot with the state of its checkpoint. @throws ShardError, JournalError, RecoveryError */
async function* loadCheckpoints(
  checkpoints: CheckpointReads,
  taken: readonly StartingPoint[],
  me: Successor,
): AsyncGenerator<Recovered> {
  for (const point of taken) {
    const { slot: number, record, direct, chunk: later } = point;
    const chunks = later === undefined ? await checkpoints.chunksOf(number) : [later];
    if (later === undefined && chunks.length !== (record.checkpoint?.chunks ?? 0)) {
      throw new RecoveryError(
        `slot ${number} has ${chunks.length} checkpoint chunks, but its record names ${record.checkpoint?.chunks ?? 0}`,
      );
    }
    // If journal entries follow the checkpoint, the remaining times in it predate their effects and must
    // be ignored.
    const timed = direct && record.segments.every((segment) => segment.term === me.term);
    const slot = new Slot(number, me.endedKeepMs, me.arenas.next());
    try {
      if (chunks.length > 0) loadCheckpoint(slot, chunks, me.now(), timed, me.wallMs());
    } catch (error) {
      slot.dispose();
      throw error;
    }
    const bytes = chunks.reduce((sum, chunk) => sum + chunk.length, 0);
    yield {
      taken: point,
      slot,
      checkpointCounter: later === undefined ? slot.counter : -1,
      checkpointBytes: bytes,
    };
  }
}

const checkpointBytesOf = ({ chunk, record }: StartingPoint): number =>
  chunk?.length ?? record.checkpoint?.bytes ?? 0;

/** Applies the effects to the slots of their group. */
async function replay(effects: EffectList, group: readonly Recovered[], me: Successor): Promise<void> {
  const slots = new Map(group.map(({ slot }) => [slot.number, slot]));
  const slotOf = (slot: number): Slot | undefined => slots.get(slot);
  let bytesSincePause = 0;
  for (;;) {
    let applied = 0;
    let early = 0;
    for (const entry of effects.entries()) {
      if (bytesSincePause >= LIMITS.takeoverStepBytes) {
        await me.pause?.();
        bytesSincePause = 0;
      }
      bytesSincePause += entry.length;
      const result = replayEntry(entry, 0, entry.length, slotOf, me.now(), me.wallMs());
      applied += result.applied;
      early += result.early;
    }
    if (early === 0) return;
    if (applied > 0) continue;
    const terms = new Set(group.flatMap(({ taken }) => taken.record.segments.map(({ term }) => term)));
    terms.delete(me.term);
    throw new RecoveryError(`entries are missing in the journals of the terms ${[...terms].join(', ')}`);
  }
}
