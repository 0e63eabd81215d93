import { expect, it } from 'vitest';
import { systemClock } from '../../src/platform/clock.ts';
import { SystemMemory } from '../../src/platform/resources/process-memory.ts';
import { until } from '../../harness/patience.ts';

const BYTES = 128 * 2 ** 20;

it('frees a buffer without a garbage collection, but only once it finds memory short', async () => {
  const memory = new SystemMemory(systemClock, BYTES);
  const { buffer } = new Uint8Array(BYTES).fill(1);
  memory.free(buffer);
  expect(buffer.byteLength).toBe(BYTES);
  const before = memory.usedShare();
  expect(before).toBeGreaterThan(1);
  await until(() => memory.usedShare() < before - 0.5);
  expect(buffer.byteLength).toBe(0);
});
