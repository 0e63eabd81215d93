/** A shard that went back in time, from the moment an operator accepts its data until it is served again. */
import { expect, it } from 'vitest';
import { LIMITS } from '../../../src/platform/limits.ts';
import { Term, type TermObserver } from '../../../src/worker/term/term.ts';
import { acceptRestored, hasData } from '../../../src/cluster/admin/restored-shard.ts';
import { haltShard } from '../../../src/storage/slots/halt.ts';
import type { Change, ShardStore } from '../../../src/storage/store.ts';
import {
  CLUSTER_KEY,
  decodeMovedRecord,
  decodeSlotRecord,
  encodeRecord,
  HALTED_KEY,
  movedKey,
  type MovedRecord,
  NEW_SLOT,
  RESTORES_KEY,
  slotKey,
} from '../../../src/storage/slots/records.ts';
import {
  acquire,
  WorkerRig,
  type RigWorker,
  SLOTS,
  SOON_MS,
  stopWallClocks,
  withRigWallClock,
} from '../../worker/rig.ts';
import { CALM, ModelConnection } from '../../sim/world/model-connection.ts';
import { ModelStore } from '../../sim/world/model-store.ts';
import { Random } from '../../../harness/random.ts';
import { Domain } from '../../sim/world/scheduler.ts';
import { SimClock } from '../../sim/world/sim-clock.ts';

/** With all wall clocks stuck at 1970, only the count of restores raises the tokens. */
const withoutClocks = (): void => stopWallClocks(0);

const WAIT_MS = 60_000;
const RAISE = 2 ** 32;
const HALTED_MS = LIMITS.termPollAloneMs + SOON_MS;
/** A worker without others takes over all slots of dead terms. */
const SERVED_MS = 2 * LIMITS.rebalanceDelayMs + SOON_MS;

/** Another shard of the cluster. It has no workers. */
function otherShard(rig: WorkerRig, name = 's1'): { store: ModelStore; connection: ShardStore } {
  const random = new Random(7);
  const store = new ModelStore(rig.scheduler, random.fork('store'), name);
  const domain = new Domain('other');
  const clock = new SimClock(rig.scheduler, random.fork('clock'), 1);
  const host = { domain, clock: clock.for(domain) };
  const connection = new ModelConnection(rig.scheduler, random, store, 'other', host, { ...CALM });
  return { store, connection };
}

async function accept(rig: WorkerRig, others: readonly ShardStore[] = [], waitMs = WAIT_MS): Promise<number> {
  const domain = new Domain('operator');
  const { connection, clock } = rig.connect('operator', domain);
  const id = `0operator${rig.now}`;
  const accepted = acceptRestored(connection, others, {
    waitMs,
    id,
    clock: withRigWallClock(clock.for(domain)),
  });
  let done = false;
  accepted.then(
    () => (done = true),
    () => (done = true),
  );
  await rig.until(() => done, 10_000);
  return accepted;
}

const isHalted = (rig: WorkerRig): boolean => rig.store.get(HALTED_KEY) !== undefined;

const ownerOf = (workers: readonly RigWorker[], slot: number): RigWorker =>
  workers.find(({ served }) => served.has(slot))!;

/** Acquires a new lock in the slot and returns its fencing token. */
async function take(workers: readonly RigWorker[], slot: number, name: string): Promise<number> {
  const said = await ownerOf(workers, slot).ask(acquire(slot, `${name}-0123456789`, { name }));
  expect(said.status).toBe(201);
  return said.fencingToken;
}

function end({ workers, scheduler }: WorkerRig): void {
  expect(scheduler.crashes).toEqual([]);
  for (const worker of workers) worker.kill();
}

it.each(['right', 'stuck'])(
  'grants nothing before the longest TTL has passed, and then only higher fencing tokens (%s clocks)',
  async (clocks) => {
    if (clocks === 'stuck') withoutClocks();
    const { rig, workers } = await WorkerRig.resolved('a', 'b');
    const slots = [workers[0], workers[1]].map(({ served }) => [...served][0]);
    for (const slot of slots) await take(workers, slot, `kept ${slot}`);
    const restore = rig.store.snapshot();
    const lost: number[] = [];
    for (const slot of slots) lost.push(await take(workers, slot, `lost ${slot}`));
    restore();
    expect(await rig.until(() => isHalted(rig), HALTED_MS)).toBe(true);
    const haltedAt = rig.now;
    await rig.run(HALTED_MS);

    expect(await accept(rig)).toBe(SLOTS);
    await rig.run(haltedAt + WAIT_MS - SOON_MS - rig.now);
    expect([isHalted(rig), rig.terms().size]).toEqual([true, 0]);
    const waits = rig.heard.filter((one) => one.kind === 'shard' && one.endsAt !== undefined);
    expect(waits).toMatchObject(
      workers.map(() => ({ up: false, reason: expect.stringMatching(/^waiting until \d{4}-/) })),
    );
    await rig.run(HALTED_MS + SERVED_MS + SOON_MS);
    for (const [i, slot] of slots.entries()) {
      const other = acquire(slot, 'somebody-else-0123456789', { name: `kept ${slot}` });
      expect((await ownerOf(workers, slot).ask(other)).status).toBe(409);
      expect(await take(workers, slot, `lost ${slot}`)).toBeGreaterThan(Math.max(lost[i], RAISE));
    }
    end(rig);
  },
);

it('raises the tokens above those of an earlier restore, even if the copy predates it', async () => {
  withoutClocks();
  const { rig, workers } = await WorkerRig.resolved('a', 'b');
  const other = otherShard(rig);
  const restore = rig.store.snapshot();
  const tokens: number[] = [];
  for (let time = 0; time < 3; time++) {
    tokens.push(await take(workers, 5, `lock ${time}`));
    restore();
    expect(await rig.until(() => isHalted(rig), HALTED_MS)).toBe(true);
    await accept(rig, [other.connection], 0);
    expect(await rig.until(() => workers.some(({ served }) => served.has(5)), HALTED_MS + SERVED_MS)).toBe(
      true,
    );
    await rig.run(SERVED_MS);
  }
  expect(tokens.map((token) => Math.floor(token / RAISE))).toEqual([0, 1, 2]);
  end(rig);
});

it('follows slots that have moved between the shards since the copy', async () => {
  withoutClocks();
  const { rig, workers } = await WorkerRig.resolved('a', 'b');
  const { store, connection } = otherShard(rig);
  const put = (key: string, record: Parameters<typeof encodeRecord>[0]) => ({
    put: key,
    value: encodeRecord(record),
  });
  const moved: MovedRecord = { epoch: 3, shard: 's0', term: 'dead', checkpoint: null, pending: false };
  const [gone, came, cameBack] = [1, 2, 3];
  const { owner } = rig.record(gone);
  expect(owner).not.toBeNull();
  rig.store.txn(
    { compares: [], changes: [{ put: HALTED_KEY, value: encodeRecord({ reason: 'test' }) }] },
    'test',
  );
  for (const worker of workers) worker.killWithLease();
  rig.store.txn({ compares: [], changes: [{ delete: slotKey(came) }] }, 'test');
  const changes = [
    put(slotKey(gone), { ...NEW_SLOT, epoch: 2 }),
    put(movedKey(came), moved),
    put(movedKey(cameBack), moved),
  ];
  store.txn({ compares: [], changes }, 'test');

  expect(await accept(rig, [connection], 0)).toBe(SLOTS - 1);
  expect(rig.store.get(slotKey(gone))).toBeUndefined();
  expect(decodeMovedRecord(rig.store.get(movedKey(gone))!.value)).toMatchObject({
    epoch: 2,
    shard: 's1',
    pending: false,
  });
  expect(decodeSlotRecord(store.get(slotKey(gone))!.value).epoch).toBe(2);
  for (const slot of [came, cameBack]) expect(rig.record(slot)).toMatchObject({ epoch: 3, owner: null });
  const later = rig.start('c');
  await rig.run(SERVED_MS + HALTED_MS);
  expect(later.served.size).toBe(SLOTS - 1);
  for (const slot of [came, cameBack]) expect(await take([later], slot, 'lock')).toBe(RAISE + 1);
  end(rig);
});

it('blocks an outdated pending move into the shard, if the slot has since moved on', async () => {
  const rig = await WorkerRig.begin();
  const [source, home] = [otherShard(rig), otherShard(rig, 's2')];
  const pending: MovedRecord = { epoch: 2, shard: 's0', term: 'dead', checkpoint: null, pending: true };
  const write = (store: ModelStore, ...changes: Change[]) => store.txn({ compares: [], changes }, 'test');
  write(rig.store, { put: HALTED_KEY, value: encodeRecord({ reason: 'test' }) }, { delete: slotKey(1) });
  write(source.store, { put: movedKey(1), value: encodeRecord(pending) });
  write(home.store, { put: slotKey(1), value: encodeRecord({ ...NEW_SLOT, epoch: 3 }) });
  await accept(rig, [source.connection, home.connection]);
  expect(decodeMovedRecord(rig.store.get(movedKey(1))!.value)).toMatchObject({ epoch: 3, shard: 's2' });
});

it('takes back a half-finished move that the copy has forgotten, but no move of another shard', async () => {
  const rig = await WorkerRig.begin();
  const [target, third] = [otherShard(rig), otherShard(rig, 's2')];
  const write = (store: ModelStore, ...changes: Change[]) => store.txn({ compares: [], changes }, 'test');
  const move = (slot: number, pending: boolean): Change => ({
    put: movedKey(slot),
    value: encodeRecord({ epoch: 3, shard: 's1', term: 'dead', checkpoint: null, pending }),
  });
  write(rig.store, { put: HALTED_KEY, value: encodeRecord({ reason: 'test' }) });
  write(target.store, move(1, false), move(2, false));
  write(third.store, move(2, true));
  expect(await accept(rig, [target.connection, third.connection])).toBe(SLOTS - 1);
  expect(rig.record(1).epoch).toBe(4);
  expect([1, 2].map((slot) => decodeMovedRecord(target.store.get(movedKey(slot))!.value).shard)).toEqual([
    's0',
    's1',
  ]);
});

it('starts again if a move arrives after some slots were raised, and keeps their locks', async () => {
  withoutClocks();
  const { rig, workers } = await WorkerRig.resolved('a', 'b');
  await take(workers, 0, 'kept');
  const last = slotKey(SLOTS - 1);
  const arrival = { put: last, value: rig.store.get(last)!.value };
  void haltShard(rig.connect('halter', new Domain('halter')).connection, 'test');
  await rig.run(HALTED_MS);
  const watcher = (): void => {
    if (rig.record(0).owner !== null) return;
    rig.store.watchers.delete(watcher);
    rig.store.txn({ compares: [], changes: [arrival] }, 'mover');
  };
  rig.store.watchers.add(watcher);
  expect(await accept(rig, [], 0)).toBe(SLOTS);
  await rig.run(HALTED_MS + SERVED_MS);
  const other = acquire(0, 'somebody-else-0123456789', { name: 'kept' });
  expect((await ownerOf(workers, 0).ask(other)).status).toBe(409);
  for (const slot of [0, SLOTS - 1]) expect(await take(workers, slot, 'new')).toBe(2 * RAISE + 1);
  end(rig);
});

it('writes nothing if another writer changes the shard in the meantime', async () => {
  const { rig, workers } = await WorkerRig.resolved('a', 'b');
  await expect(accept(rig)).rejects.toThrow('is not halted');
  for (const worker of workers) worker.killWithLease();
  const halt = { put: HALTED_KEY, value: encodeRecord({ reason: 'test' }) };
  rig.store.txn({ compares: [], changes: [halt] }, 'test');
  const watcher = (): void => {
    if (rig.store.get(RESTORES_KEY) === undefined) return;
    rig.store.watchers.delete(watcher);
    rig.store.txn({ compares: [], changes: [halt] }, 'somebody else');
  };
  rig.store.watchers.add(watcher);
  await expect(accept(rig)).rejects.toThrow('was changed by another writer');
  for (let slot = 0; slot < SLOTS; slot++) expect(rig.record(slot).checkpoint).toBeNull();
  end(rig);
});

it('rejects a term that was beginning when the shard was halted', async () => {
  const rig = await WorkerRig.begin();
  const domain = new Domain('late');
  const { connection, clock } = rig.connect('late', domain);
  rig.store.txn(
    { compares: [], changes: [{ put: HALTED_KEY, value: encodeRecord({ reason: 'test' }) }] },
    'test',
  );
  const nothing = (): void => undefined;
  const identity = {
    process: { id: 'late', address: 'late:1', version: 'test' },
    worker: 0,
    id: '0123456789abcdef',
  };
  const observer = { ended: nothing, sent: nothing } as unknown as TermObserver;
  const begun = Term.begin(
    connection,
    clock.for(domain),
    observer,
    { keep: nothing, drop: nothing },
    identity,
  );
  const rejected = expect(begun).rejects.toThrow('has just been halted');
  await rig.run(SOON_MS);
  await rejected;
  expect(rig.terms().size).toBe(0);
});

it('distinguishes an empty store from one with the data of the shard', async () => {
  const rig = await WorkerRig.begin();
  const { connection } = rig.connect('operator', new Domain('operator'));
  const ask = async (): Promise<boolean> => {
    const response = hasData(connection);
    await rig.run(SOON_MS);
    return response;
  };
  expect(await ask()).toBe(true);
  rig.store.txn({ compares: [], changes: [{ delete: CLUSTER_KEY }] }, 'test');
  expect(await ask()).toBe(false);
});
