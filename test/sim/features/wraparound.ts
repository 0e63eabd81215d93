/**
 * Starts clocks, counters and ids just below the values at which 32 bits overflow, so that a run crosses them.
 * Reaching them by counting would take months, so this sets private fields.
 */
import type { FrontCore } from '../../../src/api/wiring/front-core.ts';
import { FIRST_ATTEMPT_MIN } from '../../../src/api/multi-step/first-attempts.ts';
import type { WaitsAndWatches } from '../../../src/api/multi-step/waits-and-watches.ts';
import { encodeEmptyCheckpoint } from '../../../src/lock/journal/checkpoint.ts';
import { checkpointKey, encodeRecord, NEW_SLOT, slotKey } from '../../../src/storage/slots/records.ts';
import type { ModelStore } from '../world/model-store.ts';
import type { Random } from '../../../harness/random.ts';

/** The `by` of the writes that raise the counters of slots. */
export const AGEING = 'ageing';

/** A lower counter would jump to the clock, over the overflow of its low 32 bits. */
const ABOVE_CLOCK = 2 ** 52;

/** Returns an integer that is up to `distance` below 2^31 or 2^32. */
function nearOverflow(random: Random, distance: number): number {
  return random.pick([2 ** 31, 2 ** 32]) - 1 - random.below(distance);
}

/** Times are stored in units of 1 ms and of 10 ms. */
export function drawUptimeMs(random: Random): number {
  const unitMs = random.pick([1, 10]);
  return unitMs * nearOverflow(random, 10_000 / unitMs);
}

/** Raises the revision of a store that nobody serves yet, and the counters of those `slots` that it has. */
export function ageStore(store: ModelStore, slots: readonly number[], random: Random): void {
  store.revision = nearOverflow(random, 500);
  const position = { term: random.hex(8), seq: 0 };
  for (const slot of slots) {
    if (store.get(slotKey(slot)) === undefined) continue;
    const chunk = encodeEmptyCheckpoint(slot, ABOVE_CLOCK + nearOverflow(random, 50));
    const record = { ...NEW_SLOT, checkpoint: { ...position, chunks: 1, bytes: chunk.length } };
    const changes = [
      { put: checkpointKey(slot, position, 0), value: chunk },
      { put: slotKey(slot), value: encodeRecord(record) },
    ];
    store.txn({ compares: [], changes }, AGEING);
  }
}

/** Call this before the front's first request. */
export function ageFront(front: { core: FrontCore; idsBeginAfter: number }, random: Random): void {
  const { connections, coordinators } = front.core;
  const waits = coordinators.waits as WaitsAndWatches;
  const below = (end: number): number => end - 1 - random.below(20);
  front.idsBeginAfter = nearOverflow(random, 20);
  connections['byNumber']['lastNumber'] = nearOverflow(random, 10);
  coordinators.orphans['calls']['nextId'] = below(FIRST_ATTEMPT_MIN);
  waits['nextId'] = below(FIRST_ATTEMPT_MIN);
  waits['firstAttempts']['current'].first = below(2 * FIRST_ATTEMPT_MIN);
}
