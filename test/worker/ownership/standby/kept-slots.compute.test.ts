/** When all terms end at once, each worker serves its slots again from memory, without uncommitted effects. */
import { expect, it, vi } from 'vitest';
import { LIMITS } from '../../../../src/platform/limits.ts';
import { haltShard } from '../../../../src/storage/slots/halt.ts';
import { HALTED_KEY, JOURNAL_PREFIX, SLOT_PREFIX } from '../../../../src/storage/slots/records.ts';
import { ShardError } from '../../../../src/storage/store.ts';
import { ContractViolation } from '../../../../src/worker/shard/contract.ts';
import { checkTakeovers } from '../../../sim/features/takeover-check.ts';
import { acquire, type RigWorker, setLimits, SLOTS, WorkerRig } from '../../rig.ts';

const lock = (slot: number, name = 'old') => acquire(slot, name.padEnd(22, '-'), { name: `${name} ${slot}` });
const release = (slot: number) => ({ ...lock(slot), kind: 'release' as const });

/** Processes with one lock in each slot, and current standby copies. */
async function cluster(...names: string[]) {
  setLimits({ undoRowsMin: 0 });
  const rig = await WorkerRig.begin();
  const standbyMemory = { usedShare: () => 0, free() {} };
  const workers = names.map((name) => rig.start(name, { hasTrail: true, standbyMemory }));
  const differences: string[] = [];
  for (const { worker } of workers)
    checkTakeovers(
      worker,
      () => rig.now,
      (text) => differences.push(text),
    );
  await rig.run(LIMITS.rebalanceDelayMs + 2_000);
  for (const worker of workers) worker.send([...worker.served].map((slot) => lock(slot)));
  await rig.run(4_000);

  /** Cuts all processes off for longer than their leases. They return one after the other. */
  const outage = async (meanwhile = (): unknown => undefined): Promise<void> => {
    for (const { connection } of workers) connection.partitioned = true;
    meanwhile();
    await rig.run(4_500);
    for (const worker of workers) worker.endLeases();
    for (const { connection } of workers) {
      connection.heal();
      await rig.run(200);
    }
    await rig.run(2_000);
  };
  const check = (): void => {
    expect(differences).toEqual([]);
    rig.check();
  };
  return { rig, workers, outage, check };
}

const lastTakeover = (worker: RigWorker) =>
  worker.said('log').findLast(({ message }) => message === 'slots taken over')!.fields;

it.each([[['a']], [['a', 'b', 'c']]])(
  '%j retake their slots, without the effects that were in flight',
  async (names) => {
    const { workers, outage, check } = await cluster(...names);
    const before = workers.map(({ served }) => new Set(served));
    await outage(() => {
      for (const worker of workers)
        for (const slot of worker.served) worker.send([release(slot), lock(slot, 'new')]);
    });
    expect(workers.map(({ served }) => served)).toEqual(before);
    for (const worker of workers) {
      expect(lastTakeover(worker).fromLastTerm).toBe(worker.served.size);
      for (const slot of worker.served) {
        expect((await worker.ask(lock(slot))).status).toBe(200);
        expect((await worker.ask(lock(slot, 'new'))).status).toBe(201);
      }
    }
    check();
  },
);

it('an effect whose commit got no reply returns from the journal', async () => {
  const {
    rig,
    workers: [a],
    outage,
    check,
  } = await cluster('a');
  const commit = a.connection.commit.bind(a.connection);
  vi.spyOn(a.connection, 'commit').mockImplementationOnce((entry) =>
    commit(entry).then(() => new Promise(() => {})),
  );
  a.send([release(0)]);
  a.send([release(1)]);
  await rig.run(100);
  await outage();
  expect(lastTakeover(a).fromLastTerm).toBe(SLOTS);
  expect((await a.ask(lock(0, 'old'))).status).not.toBe(200);
  expect((await a.ask(lock(1, 'old'))).status).toBe(200);
  check();
});

it('only a slot with an effect that cannot be undone is loaded', async () => {
  const {
    workers: [a],
    outage,
    check,
  } = await cluster('a');
  await outage(() => a.send([{ kind: 'force', slot: 0, name: lock(0).name }]));
  expect(lastTakeover(a)).toMatchObject({ slots: SLOTS, claims: SLOTS, fromLastTerm: SLOTS - 1 });
  check();
});

it('TTLs restart as after any takeover, and then end, even if a renewal was in flight', async () => {
  const {
    rig,
    workers: [a],
    outage,
    check,
  } = await cluster('a');
  const held = () => a.worker.host.served.owned.filter((owned) => owned!.slot.held > 0).length;
  await outage(() => a.send([{ ...lock(0), kind: 'renew' }]));
  await rig.run(27_000);
  expect(held()).toBe(SLOTS);
  await rig.run(4_000);
  expect(held()).toBe(0);
  check();
});

it.each(['stays', 'is handed over'])(
  'a lock that %s has its full TTL before the sweep reaches it',
  async (how) => {
    const {
      rig,
      workers: [a],
      outage,
      check,
    } = await cluster('a');
    setLimits({ ttlRestartRowsMax: 0 });
    await outage();
    expect(a.worker.host.served.owned.map((owned) => owned!.slot.hasOldTimes)).not.toContain(false);
    const owner = how === 'stays' ? a : rig.start('b');
    await rig.run(25_000);
    const [slot] = owner.served;
    const rival = { ...lock(slot, 'rival'), name: lock(slot).name };
    expect((await owner.ask(rival)).status).toBe(409);
    await rig.run(10_000);
    expect((await owner.ask(rival)).status).toBe(201);
    check();
  },
);

it('the slots are kept through a failed read, and through a second outage before their checkpoints', async () => {
  const {
    workers: [a],
    outage,
    check,
  } = await cluster('a');
  setLimits({ takeoverQuietMs: 60_000 });
  await outage();
  const range = a.connection.range.bind(a.connection);
  let failures = 6;
  vi.spyOn(a.connection, 'range').mockImplementation((from, to, options) =>
    from.startsWith(JOURNAL_PREFIX) && !options?.keysOnly && failures-- > 0
      ? Promise.reject(new ShardError('rejected', 'not now'))
      : range(from, to, options),
  );
  await outage();
  expect(failures).toBeLessThan(0);
  expect(lastTakeover(a).fromLastTerm).toBe(SLOTS);
  check();
});

it.each([1_000, 60_000])(
  'standby copies follow the next term of their owner, with checkpoints after %i ms',
  async (takeoverQuietMs) => {
    const {
      rig,
      workers: [a, b],
      outage,
      check,
    } = await cluster('a', 'b');
    // No copy can be loaded again.
    setLimits({ takeoverQuietMs, standbyLoadMemoryShare: 0 });
    const [first, second] = a.served;
    b.connection.partitioned = true;
    await a.ask(release(first));
    await outage();
    await a.ask(release(second));
    await rig.run(3_000);
    a.killWithLease();
    await rig.run(1_000);
    expect(lastTakeover(b)).toMatchObject({ fromStandby: a.served.size, claims: a.served.size - 2 });
    check();
  },
);

it('the slots of a process that does not return are served from their standby copies', async () => {
  const {
    rig,
    workers: [a, b],
    outage,
    check,
  } = await cluster('a', 'b');
  await outage(() => a.killWithLease());
  await rig.run(LIMITS.retakeMs);
  expect([b.served.size, lastTakeover(b).fromStandby]).toEqual([SLOTS, a.served.size]);
  check();
});

it('slots that another term has taken meanwhile are dropped', async () => {
  const {
    rig,
    workers: [a, b],
    check,
  } = await cluster('a', 'b');
  a.connection.partitioned = true;
  a.endLeases();
  await rig.run(1_000);
  expect(b.served.size).toBe(SLOTS);
  a.connection.heal();
  await rig.run(2_500);
  expect(a.term).not.toBe('');
  expect(a.worker.shards[0].ownership.taker.copies.kept).toBeUndefined();
  check();
});

it.each(['a halt', 'a violated contract'])('nothing is kept after %s', async (cause) => {
  const {
    rig,
    workers: [a],
  } = await cluster('a');
  if (cause === 'a halt') void haltShard(a.connection, 'test');
  else a.worker.shards[0].loseTerm(new ContractViolation('test'));
  await rig.run(2_000);
  rig.store.txn({ compares: [], changes: [{ delete: HALTED_KEY }] }, 'test');
  await rig.run(8_000);
  expect(lastTakeover(a).claims).toBe(SLOTS);
  expect(lastTakeover(a)).not.toHaveProperty('fromLastTerm');
  a.kill();
});

it('a term whose lease expires just after another does not take the slots of that one', async () => {
  const {
    rig,
    workers: [a, b],
    check,
  } = await cluster('a', 'b');
  const before = new Set(a.served);
  const txn = b.connection.txn.bind(b.connection);
  const spy = vi.spyOn(b.connection, 'txn').mockImplementation((request) => {
    if (request.compares.some(({ key }) => key.startsWith(SLOT_PREFIX))) {
      spy.mockRestore();
      b.endLeases();
    }
    return txn(request);
  });
  a.endLeases();
  await rig.run(4_000);
  expect(b.said('log').map(({ message }) => message)).toContain('term lost');
  expect(lastTakeover(a).fromLastTerm).toBe(before.size);
  check();
});
