import { expect, it } from 'vitest';
import { LIMITS } from '../../../src/platform/limits.ts';
import { addPlaces } from '../../../src/cluster/admin/add-places.ts';
import {
  CLUSTER_KEY,
  decodeClusterRecord,
  type ClusterRecord,
  groupCheckpointKey,
} from '../../../src/storage/slots/records.ts';
import { acquire, WorkerRig } from '../../worker/rig.ts';
import { Domain } from '../../sim/world/scheduler.ts';

const home = { name: 'home', regions: ['eu'] };
const FILE = {
  slots: 4_096,
  places: [home],
  shards: [{ name: 's0', engine: 'etcd', endpoints: [], weight: 1, place: home }],
} as const;

it('adds places only when no process serves the cluster and no held lock has a name that begins with a place', async () => {
  const rig = await WorkerRig.begin();
  const domain = new Domain('operator');
  const { connection, clock } = rig.connect('operator', domain);
  const record = (): ClusterRecord => decodeClusterRecord(rig.store.get(CLUSTER_KEY)!.value);
  const born = record();
  const damaged = new Set<string>();
  /** Returns the reason for the rejection, or '' on success. */
  const add = async (): Promise<string> => {
    const added = addPlaces([connection], FILE, clock.for(domain), (key) => damaged.add(key)).then(
      () => '',
      ({ message }: Error) => message,
    );
    await rig.run(LIMITS.leaseTtlMs + 2_000);
    return added;
  };
  const first = rig.start('a');
  await rig.run(1_000);
  await first.ask(acquire(7, 'kept'));
  await first.ask(acquire(9, 'token', { name: '@home:order-7', ttlMs: 600_000 }));
  expect(await add()).toContain('a:1 serves the cluster without them: stop all processes first');
  first.killWithLease();
  expect(await add()).toContain('while the lock "@home:order-7" is held');
  expect(record()).toEqual(born);

  const second = rig.start('b');
  await rig.run(1_000);
  const released = await second.ask({ kind: 'release', slot: 9, name: '@home:order-7', token: 'token' });
  expect(released.code).toBe('');
  const key = groupCheckpointKey(second.term, 0);
  second.killWithLease();
  rig.store.txn({ compares: [], changes: [{ put: key, value: new Uint8Array(1) }] }, 'test');
  expect(await add()).toBe('');
  expect([...damaged]).toEqual([key]);
  const { slots, birth: firstShards } = born;
  expect(record()).toEqual({
    ...born,
    place: 'home',
    places: [{ name: 'home', slots, birth: firstShards, born: true }],
  });
});
