/** Right after the first start of a cluster not every slot has an owner: a plan waits until all have. */
import { setTimeout as pause } from 'node:timers/promises';
import { expect, it } from 'vitest';
import { Collector } from '../../../src/worker/channel/pool/collector.ts';
import { systemClock } from '../../../src/platform/clock.ts';
import type { ShardSettings } from '../../../src/platform/config/shards.ts';
import { ShardList } from '../../../src/cluster/admin/shard-list.ts';
import { ShardOperator } from '../../../src/cluster/admin/shard-operator.ts';
import { Routing } from '../../../src/cluster/routing/routing.ts';
import { Buffers } from '../../../src/worker/channel/buffers.ts';
import { temporaryFolder } from '../../../harness/servers/holdfast.ts';
import { UpgradeGate } from '../../../src/platform/upgrade-gate.ts';

const SLOTS = 64;

it('includes slots that get their owners while the plan is being made', async () => {
  const folder = await temporaryFolder();
  const names = ['s0', 's1'];
  const shards = names.map((name, i): ShardSettings => ({
    name,
    engine: 'embedded',
    endpoints: [],
    weight: 1 - i,
  }));
  const workers = { send: () => undefined, connectionClosed: () => undefined };
  const routing = new Routing(new Collector(1, workers, new Buffers()), {
    upgrade: UpgradeGate.opened(),
    slots: SLOTS,
    hashKey: { k0: 1, k1: 2 },
    shards: names,
    requestTimeoutMs: 1_000,
    process: 'me',
    clock: systemClock,
  });
  const list = new ShardList({
    version: 0,
    shards: shards.map((shard) => ({ ...shard, weight: 1 })),
    movesPerSecond: 200,
    paused: false,
    before: {},
    at: '',
    by: '',
  });
  const operator = new ShardOperator({
    cluster: 'c',
    list,
    routing,
    gateways: { byShard: async () => new Map() },
    dataFolder: folder.path,
    clock: systemClock,
    randomHex: (bytes) => 'ab'.repeat(bytes),
  });
  const half = (from: number) => Uint16Array.from({ length: SLOTS / 2 }, (_, i) => from + i);
  const own = (announcement: number, slots: Uint16Array): void =>
    routing.workerOwnership(0, { kind: 'owned', announcement, shard: 's1', term: 'term', slots });
  try {
    own(1, half(0));
    const planned = operator.plan({ file: { slots: SLOTS, shards } });
    await pause(100);
    own(2, half(SLOTS / 2));
    expect((await planned).slotsToMove).toBe(SLOTS);
  } finally {
    await folder.remove();
  }
});
