/** Processes with different failure timeouts, in virtual time. The test plays the fronts. */
import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { failureTimes } from '../../../../src/platform/failure-times.ts';
import { LIMITS } from '../../../../src/platform/limits.ts';
import { SOON_MS, WorkerRig } from '../../rig.ts';

async function pair(evictorMs: number | undefined, suspectMs: number | undefined) {
  const rig = await WorkerRig.begin();
  const [evictor, suspect] = [evictorMs, suspectMs].map((failureTimeoutMs, i) =>
    rig.start(`p${i}`, { hasTrail: true, ...(failureTimeoutMs && { failureTimeoutMs }) }),
  );
  await rig.run(LIMITS.rebalanceDelayMs + 1_000 + SOON_MS);
  return { rig, evictor, suspect };
}

it.each([
  [undefined, undefined, 1_400],
  [undefined, 20_000, 20_000],
  [20_000, undefined, 20_000],
  [700, undefined, 1_400],
  [700, 700, 700],
])(
  'an evictor with %s ms lets a suspect with %s ms pause for %s ms',
  async (evictorMs, suspectMs, pauseMs) => {
    const { rig, evictor, suspect } = await pair(evictorMs, suspectMs);
    const { term } = suspect;
    const pausedAt = rig.now;
    rig.scheduler.pause(suspect.domain);
    await rig.run(failureTimes(evictorMs).silenceMs);
    evictor.worker.setSuspects(new Map([[suspect.name, 'silent']]));
    expect(await rig.until(() => !rig.terms().has(term), 2 * pauseMs, 10)).toBe(true);
    // The clocks of the rig run at slightly different rates.
    expect(rig.now - pausedAt).toBeGreaterThan(0.99 * pauseMs);
    expect(rig.now - pausedAt).toBeLessThan(pauseMs + 200);
    rig.checkRun();
  },
);

it('evicts a killed process at once, whatever its timeout', async () => {
  const { rig, evictor, suspect } = await pair(20_000, 20_000);
  suspect.kill();
  evictor.worker.setSuspects(new Map([[suspect.name, 'connection_refused']]));
  expect(await rig.until(() => suspect.term === '', LIMITS.goneGraceMs + 100)).toBe(true);
});

it('takes a lease that follows its own timeout', async () => {
  const { rig, suspect } = await pair(undefined, 10_000);
  suspect.kill();
  expect(await rig.until(() => suspect.term === '', 13_000, 100)).toBe(false);
  expect(await rig.until(() => suspect.term === '', 3_000, 100)).toBe(true);
});

it('has a lease of whole seconds that outlasts a pause just before a renewal', async () => {
  const timeouts = fc.integer({ min: LIMITS.failureTimeoutMsMin, max: LIMITS.failureTimeoutMsMax });
  await fc.assert(
    fc.property(timeouts, (timeoutMs) => {
      const { silenceMs, graceMs, leaseMs } = failureTimes(timeoutMs);
      expect(silenceMs + graceMs).toBeCloseTo(timeoutMs);
      expect(leaseMs % 1_000).toBe(0);
      expect(0.8 * leaseMs).toBeGreaterThan(timeoutMs + 1_000);
    }),
  );
});
