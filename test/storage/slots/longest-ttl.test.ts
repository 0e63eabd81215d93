/** The TTL records must survive the loss of any one shard at any moment. */
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { LIMITS } from '../../../src/platform/limits.ts';
import {
  changeTtlRecord,
  classOf,
  keptMsMax,
  mergeTtlRecords,
  recordTtl,
  promisedMs,
  readTtlRecord,
  type TtlRecord,
} from '../../../src/storage/slots/longest-ttl.ts';
import { CALM, ModelConnection } from '../../sim/world/model-connection.ts';
import { ModelStore } from '../../sim/world/model-store.ts';
import { Random } from '../../../harness/random.ts';
import { Domain, Scheduler } from '../../sim/world/scheduler.ts';
import { SimClock } from '../../sim/world/sim-clock.ts';

const HOUR_MS = 3_600_000;

/** Shards, and what one process sees of them. */
class Shards {
  readonly scheduler: Scheduler;
  readonly stores: ModelStore[];
  readonly connections: ModelConnection[];

  constructor(count: number, seed = 1) {
    const random = new Random(seed);
    this.scheduler = new Scheduler(random.fork('scheduler'));
    const domain = new Domain('process');
    const clock = new SimClock(this.scheduler, random.fork('clock'), 1).for(domain);
    this.stores = Array.from(
      { length: count },
      (_, i) => new ModelStore(this.scheduler, random.fork(`store ${i}`), `s${i}`),
    );
    this.connections = this.stores.map((store) => {
      return new ModelConnection(
        this.scheduler,
        random.fork(store.name),
        store,
        'process',
        { domain, clock },
        CALM,
      );
    });
  }

  /** Returns the longest TTL that is allowed afterwards, or 0 if too few shards respond. */
  async record(ttlMs: number, ms = 10_000): Promise<number> {
    let notedMs = 0;
    recordTtl([this.connections], ttlMs).then(
      (recorded) => (notedMs = recorded),
      () => undefined,
    );
    await this.scheduler.run(this.scheduler.now + ms);
    return notedMs;
  }

  /** The record in each store, read directly. */
  get records(): TtlRecord[] {
    return this.stores.map((store) => {
      const entry = store.get('holdfast/longest-ttl');
      if (entry === undefined) return { askedMs: 0, notedMs: 0, keptMs: 0 };
      return JSON.parse(Buffer.from(entry.value).toString()) as TtlRecord;
    });
  }
}

it('has few classes, and rounds each TTL up to its class', async () => {
  const ttl = fc.integer({ min: LIMITS.ttlMsMin, max: LIMITS.ttlMsMax });
  const classes = new Set<number>();
  await fc.assert(
    fc.property(ttl, (ttlMs) => {
      classes.add(classOf(ttlMs));
      expect(classOf(ttlMs)).toBeGreaterThanOrEqual(ttlMs);
    }),
    { numRuns: 2_000 },
  );
  expect(classes.size).toBeLessThanOrEqual(12);
  expect(classOf(LIMITS.ttlMsMax)).toBe(LIMITS.ttlMsMax);
});

describe('a TTL is recorded', () => {
  it('in all shards, if all respond', async () => {
    const shards = new Shards(3);
    expect(await shards.record(HOUR_MS)).toBe(classOf(HOUR_MS));
    expect(shards.records.every(({ notedMs }) => notedMs === classOf(HOUR_MS))).toBe(true);
  });

  it('while one of three is down, but not while one of two is', async () => {
    for (const [count, expected] of [
      [3, classOf(HOUR_MS)],
      [2, 0],
      [1, 0],
    ]) {
      const shards = new Shards(count);
      shards.stores[0].down = true;
      expect(await shards.record(HOUR_MS)).toBe(expected);
    }
  });

  it('in a cluster with a single shard', async () => {
    expect(await new Shards(1).record(HOUR_MS)).toBe(classOf(HOUR_MS));
  });

  it('for a process that starts while all but one are down', async () => {
    const shards = new Shards(2);
    await shards.record(HOUR_MS);
    shards.stores[1].down = true;
    expect(await shards.record(HOUR_MS, 100)).toBe(classOf(HOUR_MS));
    expect(await shards.record(5 * HOUR_MS)).toBe(0);
  });

  it('so that no loss of one shard hides it, whenever shards fail and come back', async () => {
    const step = fc.record({
      ttlMs: fc.constantFrom(2 * LIMITS.ttlUnrecordedMs, HOUR_MS, LIMITS.ttlMsMax),
      down: fc.subarray([0, 1, 2]),
      ms: fc.constantFrom(1, 2, 3, 5, 4_000),
    });
    await fc.assert(
      fc.property(
        fc.integer({ min: 1, max: 1_000 }),
        fc.integer({ min: 2, max: 3 }),
        fc.array(step, { maxLength: 6 }),
        async (seed, count, steps) => {
          const shards = new Shards(count, seed);
          const wrong: string[] = [];
          // A process may die after any write, and the next process trusts whichever shard it can read.
          for (const store of shards.stores)
            store.watchers.add(() => {
              const { records } = shards;
              for (const [i, { notedMs }] of records.entries()) {
                const others = records.filter((_, at) => at !== i);
                if (mergeTtlRecords(others).askedMs < notedMs) wrong.push(JSON.stringify(records));
              }
            });
          for (const { ttlMs, down, ms } of steps) {
            for (const [i, store] of shards.stores.entries()) store.down = down.includes(i);
            const notedMs = await shards.record(ttlMs, ms);
            for (const lost of shards.stores.keys()) {
              const others = shards.records.filter((_, at) => at !== lost);
              expect(promisedMs(mergeTtlRecords(others))).toBeGreaterThan(notedMs);
            }
          }
          expect(wrong).toEqual([]);
        },
      ),
      { numRuns: 300 },
    );
  });
});

it('loses no change when two processes write at once', async () => {
  const shards = new Shards(1);
  const [store] = shards.connections;
  const changes = [1, 2, 3, 4].map((ms) =>
    changeTtlRecord(store, (record) => ({ ...record, keptMs: record.keptMs + ms })),
  );
  await shards.scheduler.run(1_000);
  await Promise.all(changes);
  expect(shards.records[0].keptMs).toBe(10);
  const read = readTtlRecord(store);
  await shards.scheduler.run(2_000);
  expect((await read).modRevision).toBe(shards.stores[0].revision);
});

it('allows for the longest lock delay, unless no claim has one', () => {
  const promised = (askedMs: number): number => promisedMs({ askedMs, notedMs: askedMs, keptMs: 0 });
  expect(promised(0)).toBeLessThan(LIMITS.ttlUnrecordedMs + 100);
  expect(promised(HOUR_MS)).toBeGreaterThan(HOUR_MS + LIMITS.lockDelayMsMax);
  expect(promised(LIMITS.ttlMsMax)).toBe(keptMsMax());
});
