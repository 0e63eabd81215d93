import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { Backlog } from '../../src/audit/backlog.ts';
import { LIMITS } from '../../src/platform/limits.ts';
import { trailKey, trailReaderKey } from '../../src/storage/slots/records.ts';
import { KAFKA_READER } from '../../src/storage/trail/readers.ts';
import { TrailCluster } from './trail-cluster.ts';

const HOUR_MS = 3_600_000;
const IDS = ['gone', 'alive', 'own', KAFKA_READER];

it('deletes the position of a log that has been gone for a day, through restarts and steps of the wall clock', async () => {
  const hour = fc.record({ stepDays: fc.constantFrom(0, 0, 40, -40), restarts: fc.boolean() });
  const check = fc.property(fc.array(hour, { minLength: 25, maxLength: 25 }), async (hours) => {
    const cluster = new TrailCluster(1);
    const [shard] = cluster.shards;
    const record = (id: string, revision: number): void =>
      cluster.put(shard, trailReaderKey(id), JSON.stringify({ revision, at: cluster.clock.wallMs() }));
    for (const id of IDS) record(id, 0);
    cluster.put(shard, trailKey('a', 1), Uint8Array.of(1));
    const start = (): Backlog => {
      const { clock, connections } = cluster.start(() => {});
      return new Backlog(
        connections.find(({ name }) => name === shard.name)!,
        clock,
      );
    };
    // Two processes trim the shard, and must not both count the same hour.
    let backlogs = [start(), start()];
    const trim = async (): Promise<void> => {
      for (const backlog of [...backlogs, ...backlogs])
        await Promise.all([backlog.trim(['own']), cluster.pass(1_000)]);
    };
    for (const [i, { stepDays, restarts }] of hours.entries()) {
      if (restarts) backlogs = [start(), start()];
      record('alive', i % 2);
      cluster.clock.jumpWall(stepDays * 24 * HOUR_MS);
      await trim();
      const deleted = IDS.filter((id) => shard.get(trailReaderKey(id)) === undefined);
      expect(deleted).toEqual(i * HOUR_MS >= LIMITS.trailReaderMs ? ['gone'] : []);
      await cluster.pass(HOUR_MS);
      await trim();
    }
  });
  await fc.assert(check, { numRuns: 5 });
});

describe('the silence of a reader', () => {
  /** A shard with one entry, and the record of a reader that has not passed it. */
  function setUp(record: { ageMs: number; silentMs?: number }) {
    const cluster = new TrailCluster(1);
    const [shard] = cluster.shards;
    const write = (revision: number): void => {
      const at = cluster.clock.wallMs() - record.ageMs;
      cluster.put(
        shard,
        trailReaderKey(KAFKA_READER),
        JSON.stringify({ revision, at, silentMs: record.silentMs }),
      );
    };
    write(0);
    cluster.put(shard, trailKey('a', 1), Uint8Array.of(1));
    cluster.put(shard, trailReaderKey('own'), JSON.stringify({ revision: 1e9, at: 0 }));
    const start = (): Backlog => {
      const { clock, connections } = cluster.start(() => {});
      return new Backlog(
        connections.find(({ name }) => name === shard.name)!,
        clock,
      );
    };
    const run = async (seconds: number, ...backlogs: Backlog[]): Promise<void> => {
      for (let second = 0; second < seconds; second++)
        await Promise.all([...backlogs.map((backlog) => backlog.trim(['own'])), cluster.pass(1_000)]);
    };
    const savedMs = (): number =>
      JSON.parse(Buffer.from(shard.get(trailReaderKey(KAFKA_READER))!.value).toString()).silentMs;
    const isKept = (): boolean => shard.get(trailKey('a', 1)) !== undefined;
    return { cluster, write, start, run, savedMs, isKept };
  }

  it('adds up over short runs that end in a crash', async () => {
    const { start, run, isKept } = setUp({ ageMs: 0, silentMs: LIMITS.trailReaderMs - 60_000 });
    for (let i = 0; i < 4; i++) await run(14, start());
    expect(isKept()).toBe(true);
    for (let i = 0; i < 2; i++) await run(14, start());
    expect(isKept()).toBe(false);
  });

  it('is stored at a stop', async () => {
    const { cluster, start, run, savedMs } = setUp({ ageMs: 0, silentMs: 0 });
    const backlog = start();
    await run(3, backlog);
    await Promise.all([backlog.silence.save(), cluster.pass(1_000)]);
    expect(savedMs() / 1_000).toBeCloseTo(3, 0);
  });

  it('is counted in full by a steady process while another keeps restarting', async () => {
    const { start, run, isKept } = setUp({ ageMs: 0, silentMs: LIMITS.trailReaderMs - 300_000 });
    const steady = start();
    for (let i = 0; i < 15; i++) {
      expect(isKept()).toBe(true);
      await run(7, steady, start());
      await run(14, steady);
    }
    expect(isKept()).toBe(false);
  });

  it.each([{ silentMs: 0 }, {}])(
    'begins with the first watch of an old record, which is overdue: %o',
    async (record) => {
      const { start, run, isKept } = setUp({ ageMs: 72 * HOUR_MS, ...record });
      const backlog = start();
      await run(20, backlog);
      expect([isKept(), Math.floor(backlog.silence.overdueMs / HOUR_MS)]).toEqual([true, 48]);
    },
  );
});
