import { beforeEach, expect, it } from 'vitest';
import { whyPublishersNeed } from '../../../src/cluster/admin/unpublished-trail.ts';
import { LIMITS } from '../../../src/platform/limits.ts';
import { SUMMARY_KEY } from '../../../src/storage/slots/records.ts';
import { TrailCluster } from '../../audit/trail-cluster.ts';

let cluster: TrailCluster;

beforeEach(() => void (cluster = new TrailCluster(1)));

async function whyNeeded(shard: string, laterMs = 0): Promise<string | undefined> {
  const operator = cluster.start(() => {});
  const [removed] = operator.connections.filter(({ name }) => name === shard);
  const others = operator.connections.filter((store) => store !== removed);
  const why = whyPublishersNeed(removed, others, cluster.clock.wallMs() + laterMs);
  await cluster.pass(100);
  return why;
}

it('needs no shard if nobody publishes', async () => {
  cluster.commit(cluster.shards[1], [0]);
  expect(await whyNeeded('s1')).toBeUndefined();
});

it('needs a shard until Kafka has its events, or the publishers have been gone for a day', async () => {
  cluster.isKafkaDown = true;
  const publisher = cluster.start();
  cluster.commit(cluster.shards[1], [0]);
  await cluster.pass(5_000);
  expect(await whyNeeded('s1')).toContain('shard s1 has audit events that are not in Kafka yet');
  // Only the operator's clock has advanced.
  expect(await whyNeeded('s1', LIMITS.trailReaderMs)).toContain('not in Kafka yet');
  cluster.stop(publisher);
  await cluster.pass(10_000);
  expect(await whyNeeded('s1')).toContain('not in Kafka yet');
  expect(await whyNeeded('s1', LIMITS.trailReaderMs)).toBeUndefined();
  cluster.start();
  // A log that lags keeps the entries in the shard.
  cluster.put(
    cluster.shards[1],
    'holdfast/trail-reader/log',
    `{"revision":0,"at":${cluster.clock.wallMs()}}`,
  );
  cluster.isKafkaDown = false;
  await cluster.pass(10_000);
  expect(cluster.entriesIn(cluster.shards[1])).toHaveLength(1);
  expect(await whyNeeded('s1')).toBeUndefined();
});

it('needs a shard if the first publisher died before it recorded a position', async () => {
  cluster.put(cluster.shards[0], SUMMARY_KEY, '{"process":"dead","positions":{}}');
  cluster.commit(cluster.shards[1], [0]);
  expect(await whyNeeded('s1')).toMatch('shard s1 has audit events that are not in Kafka yet');
});

it('needs the shard with their progress until they have moved it', async () => {
  cluster.start();
  await cluster.pass(3_000);
  expect(await whyNeeded('s0')).toContain('give it weight 0');
  cluster.setShards(cluster.shards, ['s0']);
  await cluster.pass(2_000);
  expect(await whyNeeded('s0')).toBeUndefined();
});
