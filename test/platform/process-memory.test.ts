import { expect, it } from 'vitest';
import { systemClock } from '../../src/platform/clock.ts';
import { SystemMemory } from '../../src/platform/process-memory.ts';
import { until } from '../patience.ts';

const BYTES = 128 * 2 ** 20;

it('sees memory being used, and gets it back while the buffer is still referenced', async () => {
  const memory = new SystemMemory(systemClock, BYTES);
  const { buffer } = new Uint8Array(BYTES).fill(1);
  const before = memory.usedShare();
  expect(before).toBeGreaterThan(1);
  memory.free(buffer);
  await until(() => memory.usedShare() < before - 0.5);
  expect(buffer.byteLength).toBe(0);
});
