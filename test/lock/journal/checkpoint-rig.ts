/** Creates checkpoints for tests: of a full slot, loaded again, and damaged on purpose. */
import { crc32 } from 'node:zlib';
import { expect } from 'vitest';
import { loadCheckpoint, CHUNK_BYTES_MIN, encodeCheckpoint } from '../../../src/lock/journal/checkpoint.ts';
import { Slot } from '../../../src/lock/slot.ts';
import { ENDED_KEEP_MS, SLOT, SlotRig } from '../slot-rig.ts';
import { replayEntry } from '../../../src/lock/journal/replay.ts';
import { runStep, type Step } from '../reference/histories.ts';

/** The time of a replay. */
export const NOW = 5e6;

export function load(chunks: readonly Uint8Array[]): Slot {
  const slot = new Slot(SLOT, ENDED_KEEP_MS);
  loadCheckpoint(slot, chunks, 1_000);
  return slot;
}

/** Changes the content of the chunk and corrects its checksum. */
export function sealed(chunk: Uint8Array, change: (bytes: Uint8Array) => Uint8Array | void): Uint8Array {
  const body = chunk.slice(0, -4);
  const changed = change(body) ?? body;
  const out = new Uint8Array(changed.length + 4);
  out.set(changed);
  new DataView(out.buffer).setUint32(changed.length, crc32(changed), true);
  return out;
}

export function full(counter = 0): SlotRig {
  const rig = new SlotRig();
  rig.slot.counter = counter;
  for (let i = 0; i < 60; i++) {
    rig.run({
      kind: 'acquire',
      name: `name ${i} ${'n'.repeat(i)}`,
      token: i % 2 ? `uuid:${i}` : `t${i}`,
      owner: 'o'.repeat(i),
    });
    if (i % 3 === 0)
      rig.run({ kind: 'release', name: `name ${i} ${'n'.repeat(i)}`, token: i % 2 ? `uuid:${i}` : `t${i}` });
    rig.now += 10;
  }
  return rig;
}

export function replay(slot: Slot, entries: readonly Uint8Array[]): { applied: number; early: number } {
  let applied = 0;
  let early = 0;
  for (const entry of entries) {
    const result = replayEntry(entry, 0, entry.length, (number) => (number === SLOT ? slot : undefined), NOW);
    applied += result.applied;
    early += result.early;
  }
  return { applied, early };
}

/**
 * Runs the steps, and restores `copy` from the checkpoint after the share `cut` of them. The replay begins at
 * the share `from` of the earlier entries, and starts over after the entries in `twice`.
 */
export function playAndRestore(
  rig: SlotRig,
  steps: readonly Step[],
  copy: Slot,
  { cut, from, twice }: { cut: number; from: number; twice: readonly number[] },
): void {
  const at = Math.floor(cut * steps.length);
  let checkpoint = encodeCheckpoint(rig.slot, CHUNK_BYTES_MIN);
  let entriesThen = 0;
  for (const [i, step] of steps.entries()) {
    if (i === at) {
      rig.seal();
      checkpoint = encodeCheckpoint(rig.slot, CHUNK_BYTES_MIN);
      entriesThen = rig.entries.length;
    }
    runStep(rig, step);
  }
  rig.seal();
  loadCheckpoint(copy, checkpoint, NOW);
  const later = rig.entries.slice(Math.floor(from * entriesThen));
  const doubled = later.flatMap((entry, i) =>
    twice.includes(i) ? [entry, ...later.slice(0, i + 1)] : [entry],
  );
  expect(replay(copy, doubled).early).toBe(0);
}
