/**
 * Seeds that once found a fault. Each names its features, so that a new feature doesn't change it, and a mark that
 * only its race reaches. A race that fewer than a quarter of the seeds reach needs a scripted test instead.
 */
import type { Features } from '../features/features.ts';
import type { ProfileName } from '../profiles.ts';
import type { Mark } from './marks.ts';

export interface KeptSeed {
  readonly title: string;
  readonly seed: number;
  readonly profile: ProfileName;
  readonly features: Features;
  readonly reaches: Mark;
}

export const KEPT_SEEDS: readonly KeptSeed[] = [
  {
    title: 'a shard can be added again while its removal is unfinished',
    seed: 9,
    profile: 'shards',
    features: [],
    reaches: {
      file: 'test/sim/process.ts',
      before: 'worker.addShard(connection);',
      when: 'connections.some((one) => one !== connection && one.name === store.name && !one.closed)',
    },
  },
  {
    title: 'a finished move does not revive an old group checkpoint',
    seed: 6,
    profile: 'shards',
    features: [],
    reaches: {
      file: 'src/worker/ownership/takeover/starting-points.ts',
      before: 'const applies =',
      when: 'mayBeOutdated && group.seq >= from && to === null',
    },
  },
  {
    title: 'a quota holds when the processes list the shards in different orders',
    seed: 43,
    profile: 'pauses',
    features: ['codecs', 'namespaces', 'quotas', 'shardOrder'],
    reaches: {
      file: 'test/sim/actors/quota-probe.ts',
      before: 'checkCounts(cluster);',
      when: 'new Set(cluster.processes.map(({ options }) => options.plan.shards[0].name)).size > 1',
    },
  },
  {
    title: 'a new store can get the name of an initial shard that was removed',
    seed: 48,
    profile: 'links',
    features: ['codecs', 'shardChanges'],
    reaches: {
      file: 'test/sim/actors/shard-changer.ts',
      before: 'await checkAllJoined(stores);',
      when: "listed === undefined && store.store.address.startsWith('s0-')",
    },
  },
  {
    title: 'a frozen process is evicted in time while a shard is removed and added again',
    seed: 94,
    profile: 'failover',
    features: ['codecs', 'namespaces', 'quotas', 'audit', 'shardOrder', 'shardChanges'],
    reaches: {
      file: 'test/sim/eviction-faults.ts',
      before: "if (how === 'freeze') process.resume(",
      when: 'listed.some(({ name }) => wasRemoved(cluster.plan, name, version))',
    },
  },
  {
    title: 'the quota usage of an earlier process does not count on embedded shards',
    seed: 22,
    profile: 'slowEmbedded',
    features: ['codecs', 'quotas', 'shardOrder'],
    reaches: {
      file: 'test/sim/cluster.ts',
      before: 'const oldUsage =',
      when: 'this.stores.some((store) => store.range(USAGE_PREFIX, prefixEnd(USAGE_PREFIX), 1, false).entries.length > 0)',
    },
  },
  {
    title: 'a restored shard that is alone in its place is served after the stated TTL',
    seed: 103,
    profile: 'restores',
    features: ['codecs', 'keys', 'namespaces', 'places', 'shardOrder'],
    reaches: {
      file: 'test/sim/actors/operator.ts',
      before: 'restored.isAccepted = true;',
      when: 'others.length === 0',
    },
  },
  {
    title: 'a lost shard is replaced in a cluster with places',
    seed: 0,
    profile: 'lostStore',
    features: ['codecs', 'places'],
    reaches: { file: 'test/sim/actors/operator.ts', before: 'return declareLost(' },
  },
  {
    title: 'requests time out on time when a shard over several regions stalls',
    seed: 731_024,
    profile: 'leases',
    features: ['codecs', 'keys', 'places', 'audit', 'shardOrder', 'shardChanges'],
    reaches: {
      file: 'src/worker/ops/round-trips.ts',
      before:
        "for (const { round } of this.phase.pipeline.trips)\n        this.host.delivery.fail(round, CODES.shard_unavailable.wire, 'maybe committed', before",
      when: 'this.inFlightMs(now) <= this.stallMs',
    },
  },
  {
    title: 'claims expire while requests fill every round',
    seed: 177,
    profile: 'herd',
    features: [],
    reaches: { file: 'src/worker/ops/attached-clients.ts', before: 'this.postponed.push({ owned, row });' },
  },
  {
    title: 'a wait that is sent again, or joins a session, may queue behind a herd',
    seed: 753,
    profile: 'herd',
    features: [],
    reaches: {
      file: 'test/sim/checks/waits-audit.ts',
      before:
        'return this.history.ops.some(\n      ({ name, sentAt, queuedAt, endedAt }) =>\n        name === HERD',
      when: 'lastSentAt > op.sentAt',
    },
  },
  {
    title: 'shards change while regions are cut off',
    seed: 830_175,
    profile: 'regions',
    features: ['codecs', 'places', 'shardChanges', 'gateways'],
    reaches: {
      file: 'test/sim/cluster.ts',
      before: 'this.plan = plan;',
      when: 'this.connections.some(({ partitioned }) => partitioned)',
    },
  },
  {
    title: 'a process that has yielded gets no slots on a shard that is added',
    seed: 120,
    profile: 'isolation',
    features: ['codecs', 'keys', 'quotas', 'shardOrder', 'shardChanges', 'standby', 'gateways'],
    reaches: {
      file: 'src/worker/loop/loop.ts',
      before: 'if (this.isLeaving) shard.departure.announce();\n    else if',
      when: 'this.yielded.has(shard.place)',
    },
  },
  {
    title: 'a shard is accepted again after a process missed its whole halt',
    seed: 1_020,
    profile: 'restores',
    features: ['codecs', 'gateways'],
    reaches: { file: 'test/sim/restore-fault.ts', before: 'restored.isAccepted = false;' },
  },
  {
    title: 'the probe of the quotas ends in time after a long pause between its requests',
    seed: 514_000_139,
    profile: 'successors',
    features: ['codecs', 'quotas', 'places', 'audit', 'shardOrder'],
    reaches: {
      file: 'test/sim/actors/quota-probe.ts',
      before: 'if (client.stopped)\n',
      when: 'client.stopped && client.now - client.stoppedAt > 2_000',
    },
  },
];
