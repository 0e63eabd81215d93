import { expect, it } from 'vitest';
import { FEATURES, NO_FEATURES } from './features/features.ts';
import type { ProfileName } from './profiles.ts';
import { PROFILE_NAMES, run } from './run.ts';
import { expectSeedsPass, QUICK_SEEDS, timeLimitMs } from './seeds.ts';

const profiles = PROFILE_NAMES.length;

const { from, count } = QUICK_SEEDS;

it(
  'the simulation keeps the contract with three seeds for each profile',
  { timeout: timeLimitMs(3 * profiles) },
  async () => {
    await expectSeedsPass(0, from);
    await expectSeedsPass(from + count, 3 * profiles - from - count);
  },
);

it('the simulation runs a seed the same way every time', async () => {
  const hashes = new Set<number>();
  for (const name of ['everything', 'waits'] satisfies ProfileName[]) {
    const features = name === 'waits' ? FEATURES : NO_FEATURES;
    const first = await run(7, name, features);
    const second = await run(7, name, features);
    expect(second.hash).toBe(first.hash);
    expect(second.events).toBe(first.events);
    hashes.add(first.hash);
  }
  hashes.add((await run(8, 'waits')).hash);
  expect(hashes.size).toBe(3);
});

it('a client that wrongly says "sent once" causes unused claims, which expire on time', async () => {
  const { violations, history } = await run(3, 'calmSide', NO_FEATURES);
  expect(violations).toEqual([]);
  expect(history.revived).toBeGreaterThan(0);
});

it('a shard can be added again while its removal is unfinished', () =>
  expectSeedsPass(6, 1, 'shards', NO_FEATURES));

it('slots move to a shard that was removed and added again while a gateway was paused', () =>
  expectSeedsPass(890349279, 1, 'pauses', ['codecs', 'shardChanges', 'standby', 'gateways', 'aborts']));

it('a paused process gives up its slots of a shard that was removed', () =>
  expectSeedsPass(9, 1, 'shards', NO_FEATURES));

it('a finished move does not revive an old group checkpoint', () =>
  expectSeedsPass(1, 1, 'races', NO_FEATURES));

it('a quota holds when the processes list the shards in different orders', () =>
  expectSeedsPass(43, 1, 'pauses', ['codecs', 'namespaces', 'quotas', 'shardOrder']));

it('a new store can get the name of an initial shard that was removed', () =>
  expectSeedsPass(47, 1, 'links', ['codecs', 'shardChanges']));

it('a session whose id ends with a zero byte does not stop the audit trail', () =>
  expectSeedsPass(3, 1, 'lostStore', ['codecs', 'places', 'audit']));

it('a frozen process is evicted in time while a shard is removed and added again', () =>
  expectSeedsPass(92, 1, 'failover', [
    'codecs',
    'namespaces',
    'quotas',
    'audit',
    'shardOrder',
    'shardChanges',
  ]));

it('the quota usage of an earlier process does not count on embedded shards', () =>
  expectSeedsPass(22, 1, 'slowEmbedded', ['codecs', 'quotas', 'shardOrder']));

it('a restored shard that is alone in its place is served after the stated TTL', () =>
  expectSeedsPass(103, 1, 'restores', ['codecs', 'keys', 'namespaces', 'places', 'shardOrder']));

it('a lost shard is replaced in a cluster with places', () =>
  expectSeedsPass(0, 1, 'lostStore', ['codecs', 'places']));

it('the name of a shard is free after its removal timed out and was applied again', () =>
  expectSeedsPass(731_001, 1, 'slowEtcd', ['codecs', 'namespaces', 'shardOrder', 'shardChanges']));

it('requests time out on time when a shard over several regions stalls twice', () =>
  expectSeedsPass(731_024, 1, 'leases', ['codecs', 'keys', 'places', 'audit', 'shardOrder', 'shardChanges']));

it('a position that is read late halts no healthy shard', () =>
  expectSeedsPass(985_723_679, 1, 'quotas', [
    'codecs',
    'keys',
    'namespaces',
    'places',
    'audit',
    'shardOrder',
    'shardChanges',
    'standby',
    'wraparound',
    'gateways',
  ]));

it('claims expire while requests fill every round', () => expectSeedsPass(177, 1, 'herd', NO_FEATURES));

it('a wait that is sent again, or joins a session, may queue behind a herd', () =>
  expectSeedsPass(753, 1, 'herd', NO_FEATURES));

it('shards change while regions are cut off', () => expectSeedsPass(830_175, 1, 'regions'));

it('a shard is removed after the first publisher was killed', () =>
  expectSeedsPass(586_836_758, 1, 'kills', [
    'codecs',
    'keys',
    'namespaces',
    'places',
    'audit',
    'shardChanges',
  ]));

it('a process that has yielded gets no slots on a shard that is added', () =>
  expectSeedsPass(120, 1, 'isolation', [
    'codecs',
    'keys',
    'quotas',
    'shardOrder',
    'shardChanges',
    'standby',
    'gateways',
  ]));

it('a shard is accepted again after a process missed its whole halt', () =>
  expectSeedsPass(1_020, 1, 'restores'));

it('the probe of the quotas ends in time after a long pause between its requests', () =>
  expectSeedsPass(514000139, 1, 'successors', ['codecs', 'quotas', 'places', 'audit', 'shardOrder']));
