/** Hold times on a machine that has been up for so long that stored grant times overflow. */
import { expect, it } from 'vitest';
import { histogramSize, SPAN_BOUNDS_MS } from '../../../src/platform/metrics/counters.ts';
import { LongestHeld } from '../../../src/worker/ops/activity/longest-held.ts';
import { SlotRig } from '../../lock/slot-rig.ts';
import { alone, claim, release } from '../attached-clients-rig.ts';

const OVERFLOW_MS = 10 * 2 ** 32;

it.each([OVERFLOW_MS / 2, OVERFLOW_MS, 2 * OVERFLOW_MS])(
  'measures holds around an uptime of %i ms',
  async (uptimeMs) => {
    const { rig, a } = await alone();
    a.clock.jump(uptimeMs - 1_500 - a.clock.now());
    await rig.run(1_000);
    // One holder takes the fast path, and two the general one.
    for (const tokens of [['across'], ['after'], ['one', 'two']]) {
      for (const token of tokens) await a.ask(claim(token, { mode: 'shared' }));
      await rig.run(1_000);
      for (const token of tokens) await a.ask(release(token));
    }
    const holds = new Float64Array(histogramSize(SPAN_BOUNDS_MS));
    a.counters.addHolds(holds);
    expect(holds[SPAN_BOUNDS_MS.length + 1] / 4_000).toBeCloseTo(1, 1);
    rig.check();
  },
);

it('lists a lock from before the overflow as held longer than one from after it', () => {
  const rig = new SlotRig(1_000);
  for (const now of [OVERFLOW_MS - 500, OVERFLOW_MS + 500]) {
    rig.now = now;
    rig.run({ kind: 'acquire', name: `lock ${now}`, token: `uuid:${now}`, ttlMs: 30_000 });
    rig.trip();
  }
  const slots = { slots: 1, armedSlot: () => rig.slot, clock: { now: () => rig.now } };
  const scan = new LongestHeld().find(new Uint8Array(0), slots);
  scan.next();
  const found = scan.next().value!.claims;
  expect(found.map(({ fencingToken }) => fencingToken)).toEqual([1, 2]);
});
