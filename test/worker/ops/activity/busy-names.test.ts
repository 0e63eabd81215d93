import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { BusyNames, Event, type NamedLock } from '../../../../src/worker/ops/activity/busy-names.ts';
import { Sampler } from '../../../../src/worker/ops/activity/sampler.ts';
import { LIMITS } from '../../../../src/platform/limits.ts';
import { Random } from '../../../../harness/random.ts';

const MINUTE = 29_000_000;

function lockOf(i: number): NamedLock {
  const bytes = Buffer.from(`lock-${i}`);
  return {
    slot: i % 4_096,
    hash: Math.imul(i + 1, 0x9e3779b1) >>> 0,
    bytes,
    keyAt: 0,
    keyLength: bytes.length,
  };
}

function countsOf(names: BusyNames, event: Event, passed = 0): Map<string, number> {
  return new Map(
    [...names.entries()].map((place) => [names.keyOf(place), names.recent(place, event, passed)]),
  );
}

describe('busy names', () => {
  it('count exactly while there are few locks, in any order of events', async () => {
    const step = fc.record({
      lock: fc.nat(60),
      event: fc.constantFrom(0, 1),
      count: fc.integer({ min: 1, max: 9 }),
    });
    await fc.assert(
      fc.property(fc.array(step, { maxLength: 300 }), (steps) => {
        const names = new BusyNames(() => 0);
        names.turn(MINUTE);
        const expected = new Map<string, number>();
        for (const { lock, event, count } of steps) {
          names.add(lockOf(lock), event as Event, count);
          if (event === Event.wait) expected.set(`lock-${lock}`, (expected.get(`lock-${lock}`) ?? 0) + count);
        }
        const counted = [...countsOf(names, Event.wait)].filter(([, count]) => count > 0);
        expect(new Map(counted)).toEqual(expected);
      }),
    );
  });

  it('keep the busiest of 100,000 locks, with nearly exact counts', () => {
    const random = new Random(22);
    const names = new BusyNames(() => random.next());
    names.turn(MINUTE);
    const busy = 50;
    for (let i = 0; i < 400_000; i++) {
      const isBusy = random.next() < 0.25;
      names.add(lockOf(isBusy ? random.below(busy) : random.below(100_000) + busy), Event.grant, 1);
    }
    const counts = countsOf(names, Event.grant);
    const first = [...counts].sort((a, b) => b[1] - a[1]).slice(0, busy);
    expect(new Set(first.map(([name]) => name)).size).toBe(busy);
    for (let i = 0; i < busy; i++) {
      expect(counts.get(`lock-${i}`)).toBeGreaterThan(1_600);
      expect(counts.get(`lock-${i}`)).toBeLessThan(2_300);
    }
  });

  it('forget old minutes', () => {
    const names = new BusyNames(() => 0);
    names.turn(MINUTE);
    names.add(lockOf(1), Event.wait, 100);
    const [place] = names.entries();
    names.turn(MINUTE + 4);
    expect(names.recent(place, Event.wait, 0.9)).toBe(100);
    names.turn(MINUTE + 5);
    expect(names.recent(place, Event.wait, 0.25)).toBe(75);
    names.turn(MINUTE + 6);
    expect(names.recent(place, Event.wait, 0)).toBe(0);
    const history = names.history(place, Event.wait);
    expect(history).toHaveLength(LIMITS.topHistoryMinutes);
    expect(history.indexOf(100)).toBe(LIMITS.topHistoryMinutes - 7);
    names.turn(MINUTE + 150);
    expect([...names.entries()]).toEqual([]);
  });
});

describe('the sampler', () => {
  it('counts every event while there are few', () => {
    const sampler = new Sampler();
    for (let tick = 0; tick < 100; tick++) {
      for (let i = 0; i < LIMITS.topCountedPerTick - 1; i++) expect(sampler.next()).toBe(1);
      sampler.tick();
    }
  });

  it('counts a weighted sample at high rates, even of periodic events', () => {
    const sampler = new Sampler();
    const eventsATick = 20_000;
    const sums = [0, 0, 0, 0];
    let counted = 0;
    for (let tick = 0; tick < 200; tick++) {
      for (let i = 0; i < eventsATick; i++) {
        const count = sampler.next();
        sums[i % 4] += count;
        if (count > 0) counted++;
      }
      sampler.tick();
    }
    expect(counted).toBeLessThan(200 * 4 * LIMITS.topCountedPerTick);
    for (const sum of sums) expect(sum / (50 * eventsATick)).toBeCloseTo(1, 1);
    for (let tick = 0; tick < 20; tick++) sampler.tick();
    expect([sampler.next(), sampler.next()]).toEqual([1, 1]);
  });
});
