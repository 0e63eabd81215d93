/**
 * Rebuilds the state of slots after a takeover. First, the effects in the journals that the slot records
 * name are sorted into groups of slots that share an arena. Then each group is loaded from its
 * checkpoints, and its effects are replayed while its memory is still in the CPU cache. So the slots
 * become ready step by step, starting with those that requests are waiting for.
 *
 * The effects of a slot are numbered without gaps. An effect that comes too early depends on an effect in
 * another journal, so the replay runs in passes until no effect is early.
 */
import { type Clock, sleep } from '../../platform/clock.ts';
import { LIMITS } from '../../platform/limits.ts';
import { Arena, SLOTS_PER_ARENA } from '../../lock/table/arena.ts';
import { loadCheckpoint } from '../../lock/journal/checkpoint.ts';
import { EffectList } from '../../lock/journal/effect-list.ts';
import { replayEntry } from '../../lock/journal/replay.ts';
import { Slot } from '../../lock/slot.ts';
import type { Reader } from '../../storage/store.ts';
import { CheckpointReads } from './checkpoint-reads.ts';
import { readJournals } from './journal-reads.ts';
import type { Claimed } from './takeover.ts';

/**
 * The journal can grow as large as the checkpoints, and its effects need a little more memory than
 * checkpoint records do.
 */
const JOURNAL_GROWTH = 2.5;
/** Above this checkpoint size, growing an arena step by step takes too long. */
const LARGE_BYTES = 16 * 1024;

export interface Recovered {
  readonly claimed: Claimed;
  readonly slot: Slot;
  /** The slot's counter in its checkpoint, and the size of that checkpoint. */
  readonly checkpointCounter: number;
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
  now(): number;
  /** Lets the thread do its other work. */
  pause?(): Promise<void>;
}

/** Returns the `Successor` for a worker's term. */
export function successorIn(
  term: string,
  { clock, requestTimeoutMs }: { clock: Clock; requestTimeoutMs: number },
): Successor {
  return { term, endedKeepMs: 2 * requestTimeoutMs, now: () => clock.now(), pause: () => sleep(clock, 0) };
}

type IsWanted = (slot: number) => boolean;

/** Slots that share an arena. */
class Group {
  readonly claimed: Claimed[] = [];
  /** Initially empty, or all slots of the group if their checkpoints were read ahead. */
  readonly loaded: Recovered[] = [];
  readonly effects = new EffectList();

  get unloaded(): readonly Claimed[] {
    return this.loaded.length === 0 ? this.claimed : [];
  }

  get bytes(): number {
    return this.claimed.reduce((sum, claim) => sum + checkpointBytesOf(claim), this.effects.bytes);
  }
}

/** Returns the slots in the order of `claimed`. @throws ShardError, JournalError, RecoveryError */
export async function recover(
  store: Reader,
  claimed: readonly Claimed[],
  me: Successor,
): Promise<Recovered[]> {
  const recovered: Recovered[] = [];
  for await (const step of recoverInSteps(store, claimed, me, [], () => false)) recovered.push(...step);
  return recovered;
}

/**
 * Yields the slots in steps of about LIMITS.takeoverStepBytes, and pauses between steps.
 *
 * @param loaded the slots whose checkpoints are already loaded
 * @param isWanted whether requests are waiting for a slot, which can change during the recovery
 * @throws ShardError, JournalError, RecoveryError
 */
export async function* recoverInSteps(
  store: Reader,
  claimed: readonly Claimed[],
  me: Successor,
  loaded: readonly Recovered[],
  isWanted: IsWanted,
): AsyncGenerator<Recovered[]> {
  const left = new Set(groupsOf(claimed, loaded, isWanted));
  await readJournals(store, left, me.term);
  const beginStep = () => {
    const groups = takeStep(left, isWanted);
    return {
      groups,
      reads: new CheckpointReads(
        store,
        groups.flatMap(({ unloaded }) => unloaded),
      ),
    };
  };
  for (let next = beginStep(); next.groups.length > 0;) {
    const { groups, reads } = next;
    // Read the checkpoints of the next step while this step is being loaded.
    next = beginStep();
    const step: Recovered[] = [];
    for (const { loaded, unloaded, effects } of groups) {
      for await (const slot of loadCheckpoints(reads, unloaded, me)) loaded.push(slot);
      await replay(effects, loaded, me);
      step.push(...loaded);
    }
    yield step;
    if (next.groups.length > 0) await me.pause?.();
  }
}

/** Slots that requests are waiting for get their own groups, so that other slots don't delay them. */
function groupsOf(claimed: readonly Claimed[], loaded: readonly Recovered[], isWanted: IsWanted): Group[] {
  const byArena = new Map<Arena, Group>();
  for (const one of loaded) {
    const group = byArena.get(one.slot.arena) ?? new Group();
    byArena.set(one.slot.arena, group);
    group.claimed.push(one.claimed);
    group.loaded.push(one);
  }
  const groups = [...byArena.values()];
  const known = new Set(loaded.map(({ slot }) => slot.number));
  for (const wanted of [true, false]) {
    const slots = claimed.filter(({ slot }) => !known.has(slot) && isWanted(slot) === wanted);
    for (const [i, claim] of slots.entries()) {
      if (i % SLOTS_PER_ARENA === 0) groups.push(new Group());
      groups.at(-1)!.claimed.push(claim);
    }
  }
  return groups;
}

/**
 * Removes the groups for the next step from `left`. If requests are waiting for any groups, it picks only
 * from those.
 */
function takeStep(left: Set<Group>, isWanted: IsWanted): Group[] {
  const first = [...left].filter(({ claimed }) => claimed.some(({ slot }) => isWanted(slot)));
  const step: Group[] = [];
  let bytes = 0;
  for (const group of first.length > 0 ? first : left) {
    if (bytes >= LIMITS.takeoverStepBytes) break;
    bytes += group.bytes;
    step.push(group);
    left.delete(group);
  }
  return step;
}

/** Yields each slot with the state of its checkpoint. @throws ShardError, JournalError, RecoveryError */
export async function* loadCheckpoints(
  checkpoints: CheckpointReads,
  claimed: readonly Claimed[],
  me: Successor,
): AsyncGenerator<Recovered> {
  let arena = new Arena();
  for (const [i, claim] of claimed.entries()) {
    const { slot: number, record, direct } = claim;
    const hasJournal = record.segments.some((segment) => segment.term !== me.term);
    if (i % SLOTS_PER_ARENA === 0) arena = new Arena();
    // Once the first slot of an arena is loaded, the checkpoint sizes predict how much memory the other
    // slots need.
    if (i % SLOTS_PER_ARENA === 1) {
      const [first = 0, ...others] = claimed.slice(i - 1, i - 1 + SLOTS_PER_ARENA).map(checkpointBytesOf);
      if (first > 0)
        arena.reserve(
          others.reduce((sum, bytes) => sum + bytes, first) / first,
          hasJournal && first > LARGE_BYTES ? JOURNAL_GROWTH : 1,
        );
    }
    const slot = new Slot(number, me.endedKeepMs, arena);
    const chunks = await checkpoints.chunksOf(number);
    if (chunks.length !== (record.checkpoint?.chunks ?? 0)) {
      throw new RecoveryError(
        `slot ${number} has ${chunks.length} checkpoint chunks, but its record names ${record.checkpoint?.chunks ?? 0}`,
      );
    }
    // If journal entries follow the checkpoint, the remaining times in it predate their effects and must
    // be ignored.
    const timed = direct && !hasJournal;
    if (chunks.length > 0) loadCheckpoint(slot, chunks, me.now(), timed);
    const bytes = chunks.reduce((sum, chunk) => sum + chunk.length, 0);
    yield { claimed: claim, slot, checkpointCounter: slot.counter, checkpointBytes: bytes };
  }
}

const checkpointBytesOf = ({ record }: Claimed): number => record.checkpoint?.bytes ?? 0;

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
      const result = replayEntry(entry, 0, entry.length, slotOf, me.now());
      applied += result.applied;
      early += result.early;
    }
    if (early === 0) return;
    if (applied > 0) continue;
    const terms = new Set(group.flatMap(({ claimed }) => claimed.record.segments.map(({ term }) => term)));
    terms.delete(me.term);
    throw new RecoveryError(`entries are missing in the journals of the terms ${[...terms].join(', ')}`);
  }
}
