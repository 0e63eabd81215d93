/** A write that arrives after a later one of the same process must not leave an outdated record behind. */
import { expect, test } from 'vitest';
import { Random } from '../../../harness/random.ts';
import { Registration } from '../../../src/cluster/gateway/registration.ts';
import { systemClock } from '../../../src/platform/clock.ts';
import { readGateways } from '../../../src/storage/slots/processes/running.ts';
import { CLUSTER_KEY, usageKey } from '../../../src/storage/slots/records.ts';
import { ShardError, type ShardStore, type Txn } from '../../../src/storage/store.ts';
import { ShardUsage } from '../../../src/worker/shard/usage/shard-usage.ts';
import { ModelStore } from '../../sim/world/model-store.ts';
import { Scheduler } from '../../sim/world/scheduler.ts';

const GATEWAY = { id: 'g', address: 'host:1', version: '1' };
const RENEWER = { renew: async () => 1_000, close() {} };

/** After `delayWrite`, the next write times out, and is applied only by `deliver`. */
function slowShard() {
  const random = new Random(1);
  const model = new ModelStore(new Scheduler(random), random, 's0');
  model.txn({ compares: [], changes: [{ put: CLUSTER_KEY, value: new Uint8Array(1) }] }, 'test');
  let isDelaying = false;
  let late: Txn | undefined;
  const store = {
    grantLease: async (ttlMs: number) => model.grant(ttlMs),
    revokeLease: async (lease: string) => model.endLease(lease, 'test'),
    range: async (from: string, to: string) => model.range(from, to, Infinity, false),
    async txn(txn: Txn) {
      if (!isDelaying || txn.changes.length === 0) return model.txn(txn, 'test');
      [isDelaying, late] = [false, txn];
      throw new ShardError('unknown', 'no reply');
    },
  } as unknown as ShardStore;
  return {
    model,
    store,
    delayWrite: () => void (isDelaying = true),
    deliver: () => model.txn(late!, 'test'),
    plans: async () => (await readGateways(store)).map(({ plan }) => plan),
  };
}

test("a late write doesn't take a gateway's record back to an older plan", async () => {
  const { store, delayWrite, deliver, plans } = slowShard();
  const registration = new Registration(store, RENEWER, GATEWAY);
  await registration.keep(1);
  delayWrite();
  await expect(registration.keep(2)).rejects.toThrow('no reply');
  await registration.keep(3);
  deliver();
  await registration.keep(3);
  expect(await plans()).toEqual([3]);
});

test('a gateway replaces a record whose write it took for failed', async () => {
  const { store, delayWrite, deliver, plans } = slowShard();
  const registration = new Registration(store, RENEWER, GATEWAY);
  delayWrite();
  await expect(registration.keep(1)).rejects.toThrow('no reply');
  deliver();
  await registration.keep(2);
  await registration.keep(2);
  expect(await plans()).toEqual([2]);
});

test.each(['before', 'after'])(
  'a gateway stays registered in a shard that was added again, if it closes the removed one %s that',
  async (when) => {
    const { store, plans } = slowShard();
    const [removed, added] = [0, 1].map(() => new Registration(store, RENEWER, GATEWAY));
    if (when === 'before') await removed.keep(3);
    await added.keep(6);
    if (when === 'after') await removed.keep(3);
    await removed.end();
    await added.keep(6);
    await added.keep(6);
    expect(await plans()).toEqual([6]);
  },
);

test("a late write doesn't take a process's quota usage back", async () => {
  const { model, store, delayWrite, deliver } = slowShard();
  const usage = new ShardUsage(store, '', GATEWAY, systemClock);
  const write = (locks: number) => usage.write({ principals: [['app', [locks, 0, 0, 0]]], namespaces: [] });
  await write(1);
  delayWrite();
  await expect(write(500)).rejects.toThrow('no reply');
  await write(2);
  deliver();
  await write(2);
  expect(Buffer.from(model.get(usageKey(GATEWAY.id, 0))!.value).toString()).toContain('[2,0,0,0]');
});
