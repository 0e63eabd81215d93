/** When a starting process reports that it is ready. */
import { expect, test } from 'vitest';
import type { ShardSettings } from '../../../src/platform/config/shards.ts';
import { ClusterView } from '../../../src/api/health/cluster.ts';
import { Outages } from '../../../src/cluster/routing/outages.ts';
import { LIMITS } from '../../../src/platform/limits.ts';
import type { Routing } from '../../../src/cluster/routing/routing.ts';
import { SteppedClock } from '../rig/stepped-clock.ts';

test('a process waits only briefly for a shard whose state is unknown', () => {
  const clock = new SteppedClock(0);
  const log = { info: () => {}, warn: () => {} };
  const shards = ['near', 'far'].map((name) => ({ name }) as ShardSettings);
  const unowned = { groups: [], shardReturned: () => {} };
  const routing = { lacksOwner: () => true, shardDown: () => {}, unowned, upgrade: {} } as unknown as Routing;
  const identity = { id: 'p', address: 'a:1', version: '1', startedAt: 0 };
  const access = { cutOff: undefined, isConnecting: false, update() {}, lost: { list: () => [] } };
  const view = new ClusterView(
    identity,
    shards,
    1,
    routing,
    new Outages(log, clock),
    clock,
    () => [],
    access,
  );
  expect(view.readiness().ready).toBe(false);
  view.shardState(0, { kind: 'shard', shard: 'near', up: true, reason: '', detail: 'answers' });
  expect(view.readiness().ready).toBe(false);
  clock.advance(LIMITS.openingReadMs - 1);
  expect(view.readiness().ready).toBe(false);
  clock.advance(1);
  expect(view.readiness().ready).toBe(true);
});
