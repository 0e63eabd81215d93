import { expect, it } from 'vitest';
import { Backlog } from '../../src/audit/backlog.ts';
import { LIMITS } from '../../src/platform/limits.ts';
import { trailKey, trailReaderKey } from '../../src/storage/slots/records.ts';
import { KAFKA_READER } from '../../src/storage/trail/readers.ts';
import { TrailCluster } from './trail-cluster.ts';

it('deletes the position of an audit log that has been gone for a day, and no other', async () => {
  const cluster = new TrailCluster(1);
  const [shard] = cluster.shards;
  const ids = ['gone', 'recent', 'own', KAFKA_READER];
  for (const id of ids) {
    const at = cluster.clock.wallMs() - LIMITS.trailReaderMs / (id === 'recent' ? 2 : 1);
    cluster.put(shard, trailReaderKey(id), JSON.stringify({ revision: 0, at }));
  }
  cluster.put(shard, trailKey('a', 1), Uint8Array.of(1));
  cluster.start(({ clock, connections }) => {
    for (const store of connections) void new Backlog(store, clock).trim(['own']);
  });
  await cluster.pass(1_000);
  expect(ids.filter((id) => shard.get(trailReaderKey(id)) === undefined)).toEqual(['gone']);
});
