/**
 * Forms HTTP batches. Batches may overtake each other, but the calls on one lock must not, so each name is in only one
 * batch at a time. Upkeep gets its own batches unless it follows new work on its lock (upkeep.ts).
 */
import { BATCH_OPS_MAX } from '../limits.ts';
import type { Call } from './call.ts';
import { isUpkeep } from './upkeep.ts';

/** Calls that keep their order. */
interface Line {
  readonly waiting: Set<Call>;
  /** How many of its calls are in a batch. */
  sent: number;
}

export class BatchQueue {
  readonly #lines = new Map<string | Call, Line>();
  /** The lines that may have a call to send. */
  readonly #ready = new Map<string | Call, Line>();

  add(call: Call): void {
    const key = keyOf(call);
    const line = this.#lines.get(key) ?? { waiting: new Set(), sent: 0 };
    this.#lines.set(key, line);
    line.waiting.add(call);
    if (line.sent === 0) this.#ready.set(key, line);
  }

  /** Drops the call, unless it is in a batch already. */
  delete(call: Call): void {
    this.#lines.get(keyOf(call))?.waiting.delete(call);
  }

  /** Returns the batches that can be sent now, upkeep first. Each of their calls must be passed to `completed`. */
  take(): Call[][] {
    const upkeep: Call[][] = [];
    const work: Call[][] = [];
    for (const [key, line] of this.#ready) {
      const [first] = line.waiting;
      if (first) fill(isUpkeep(first) ? upkeep : work, line, isUpkeep(first));
      else this.#lines.delete(key);
    }
    this.#ready.clear();
    return [...upkeep, ...work];
  }

  completed(call: Call): void {
    const line = this.#lines.get(keyOf(call));
    if (line && --line.sent === 0) this.#ready.set(keyOf(call), line);
  }

  clear(): void {
    this.#lines.clear();
    this.#ready.clear();
  }
}

/** Automatic renewals and the calls for sessions keep no order, so that no slow batch can hold them up. */
function keyOf(call: Call): string | Call {
  return call.isAutomatic || call.name === '' ? call : call.name;
}

/** Moves the line's first calls to one batch. */
function fill(batches: Call[][], line: Line, isForUpkeep: boolean): void {
  if ((batches.at(-1)?.length ?? BATCH_OPS_MAX) === BATCH_OPS_MAX) batches.push([]);
  const batch = batches.at(-1)!;
  for (const call of line.waiting) {
    if (batch.length === BATCH_OPS_MAX || (isForUpkeep && !isUpkeep(call))) return;
    line.waiting.delete(call);
    line.sent++;
    batch.push(call);
  }
}
