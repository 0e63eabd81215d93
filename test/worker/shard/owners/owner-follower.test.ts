import { expect, it, vi } from 'vitest';
import { LIMITS } from '../../../../src/platform/limits.ts';
import { haltShard } from '../../../../src/storage/slots/halt.ts';
import { HALTED_KEY } from '../../../../src/storage/slots/records.ts';
import { OwnerFollower } from '../../../../src/worker/shard/owners/owner-follower.ts';
import { OwnerMapPublisher } from '../../../../src/worker/shard/owners/owner-map-publisher.ts';
import type { ShardReport } from '../../../../src/worker/shard/shard-report.ts';
import { Domain } from '../../../sim/world/scheduler.ts';
import { SOON_MS, WorkerRig } from '../../rig.ts';

async function follow(rig: WorkerRig, { isWatchSilent = false } = {}) {
  const domain = new Domain('follower');
  const { connection, clock } = rig.connect('follower', domain);
  if (isWatchSilent) connection.watch = () => ({ close() {} });
  const owners: string[] = [];
  const seen = { terms: [] as string[], owners: [] as string[], error: undefined as unknown };
  const states = new Set<string>();
  const publisher = new OwnerMapPublisher('s0', (message) => {
    if (message.kind === 'terms') seen.terms = message.terms.map(({ id }) => id);
    if (message.kind === 'terms') for (const { state } of message.terms) states.add(state);
    if (message.kind !== 'owners') return;
    for (const [i, slot] of message.slots.entries()) owners[slot] = message.terms[message.owners[i]];
    seen.owners = [...new Set(owners)];
  });
  const report: Partial<ShardReport> = {
    readSucceeded: () => (seen.error = undefined),
    readFailed: (error) => (seen.error = error),
  };
  const follower = new OwnerFollower(connection, clock.for(domain), publisher, report as ShardReport);
  void follower.run();
  await rig.run(SOON_MS);
  return { follower, connection, seen, states };
}

it('makes one read per followMs while idle, and still sees a takeover at once', async () => {
  const { rig, workers } = await WorkerRig.resolved('a', 'b');
  const { connection, seen } = await follow(rig);
  const reads = vi.spyOn(connection, 'changedAfter');
  await rig.run(10 * LIMITS.followMs);
  expect(reads).toHaveBeenCalledTimes(10);
  workers[0].killWithLease();
  await rig.run(50);
  expect(seen).toEqual({ terms: [workers[1].term], owners: [workers[1].term] });
});

it('finds the new owners when it is woken, although its watch is silent', async () => {
  const { rig, workers } = await WorkerRig.resolved('a', 'b');
  const { follower, seen } = await follow(rig, { isWatchSilent: true });
  workers[0].killWithLease();
  await rig.run(LIMITS.recordPollOrphanedMs);
  follower.wake();
  await rig.run(50);
  expect(seen).toEqual({ terms: [workers[1].term], owners: [workers[1].term] });
});

it('sees that an owner is leaving, although its whole stop fits between two polls', async () => {
  const { rig, workers } = await WorkerRig.resolved('a', 'b');
  const { seen, states } = await follow(rig);
  workers[0].worker.announceStop();
  await rig.run(LIMITS.balancerCheckMs);
  void workers[0].worker.leave().then(() => workers[0].worker.stop());
  await rig.run(LIMITS.followMs);
  expect(seen.terms).toEqual([workers[1].term]);
  expect(states).toContain('leaving');
});

it('reports a halt, and follows the restored store afterwards', async () => {
  const rig = await WorkerRig.begin();
  const restore = rig.store.snapshot();
  for (let i = 0; i < 100; i++)
    rig.store.txn({ compares: [], changes: [{ put: 'other', value: new Uint8Array(0) }] }, 'test');
  const before = rig.start('a');
  const { connection, seen } = await follow(rig);
  before.kill();
  restore();
  void haltShard(connection, 'a test');
  await rig.run(LIMITS.followMs);
  expect(seen.error).toMatchObject({ reason: 'halted' });
  rig.store.txn({ compares: [], changes: [{ delete: HALTED_KEY }] }, 'test');
  const after = rig.start('b');
  await rig.run(LIMITS.followMs + SOON_MS);
  expect(seen).toEqual({ terms: [after.term], owners: [after.term] });
});
