/** Makes trail entries of one slot from ops, as a worker would. */
import type { ChainedEvent } from '../../harness/copying-chain.ts';
import { EventBatch } from '../../src/audit/kafka/event-batch.ts';
import { readTrail } from '../../src/lock/journal/trail.ts';
import { TrailWriter } from '../../src/lock/journal/trail-writer.ts';
import type { Step } from '../lock/reference/histories.ts';
import { runStep } from '../lock/reference/histories.ts';
import type { OpWords } from '../lock/op-words.ts';
import { SlotRig } from '../lock/slot-rig.ts';

export const WALL = Date.parse('2026-12-18T03:12:00.000Z');

export class Entries {
  readonly trail: TrailWriter;
  readonly rig: SlotRig;
  /** The time of the next entries. By default it follows the rig's clock. */
  wallMs: number | undefined;

  constructor(hasAllRenewals = false) {
    this.trail = new TrailWriter(hasAllRenewals);
    this.rig = new SlotRig(1_000, undefined, this.trail);
  }

  /** Runs a step. Returns its entry, if it has one. */
  step(step: Step): Uint8Array | undefined {
    runStep(this.rig, step);
    return this.trail.take(this.wallMs ?? WALL + this.rig.now, this.rig.now)?.slice();
  }

  run(op: OpWords): Uint8Array {
    this.rig.trip();
    return this.step({ do: 'op', op })!;
  }
}

export function batchOf(events: readonly ChainedEvent[]): EventBatch {
  const batch = new EventBatch();
  for (const event of events) batch.add({ ...event, json: event.bytes.subarray(event.from, event.to) });
  return batch;
}

export function numbersIn(entry: Uint8Array): number[] {
  const numbers: number[] = [];
  readTrail(entry, ({ number }) => numbers.push(number));
  return numbers;
}
