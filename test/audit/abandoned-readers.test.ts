import fc from 'fast-check';
import { expect, it } from 'vitest';
import { Backlog } from '../../src/audit/backlog.ts';
import { LIMITS } from '../../src/platform/limits.ts';
import { trailKey, trailReaderKey } from '../../src/storage/slots/records.ts';
import { KAFKA_READER } from '../../src/storage/trail/readers.ts';
import { TrailCluster } from './trail-cluster.ts';

const HOUR_MS = 3_600_000;
const IDS = ['gone', 'alive', 'own', KAFKA_READER];

it('deletes the position of a log that has been gone for a day, through restarts and steps of the wall clock', async () => {
  const hour = fc.record({ stepDays: fc.constantFrom(0, 0, 40, -40), restarts: fc.boolean() });
  const check = fc.asyncProperty(fc.array(hour, { minLength: 25, maxLength: 25 }), async (hours) => {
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
