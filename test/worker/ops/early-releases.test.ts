/** The two responses to an early release, when its round is sent, and which releases are never early. */
import { describe, expect, test, vi } from 'vitest';
import { LIMITS } from '../../../src/platform/limits.ts';
import { UpgradeGate } from '../../../src/platform/upgrade-gate.ts';
import { CONFIRMED_STATUS, Event } from '../../../src/protocol/binary/response.ts';
import { ShardError } from '../../../src/storage/store.ts';
import { alone, claim, entries, holdUp, loseNext, release, wait, watch } from '../attached-clients-rig.ts';
import { type RigWorker, setLimits, WorkerRig } from '../rig.ts';
import type { WorkerOp } from '../words.ts';

const EARLY = [Event.released, CONFIRMED_STATUS];
/** Far longer than any commit of the model takes, and shorter than anything else that would start one. */
const LONG_LINGER_MS = 400;
const COMMIT_MS = 100;

function early(token: string, more: Partial<WorkerOp> = {}): WorkerOp {
  return release(token, { isEarly: true, ...more });
}

/** The statuses of all responses to an op so far. */
function statusesOf(worker: RigWorker, id: number): number[] {
  const responses = [...worker.events.filter((event) => event.id === id), worker.responses.get(id)];
  return responses.flatMap((response) => response?.status ?? []);
}

async function statusesAfter(worker: RigWorker, op: WorkerOp): Promise<number[]> {
  return statusesOf(worker, (await worker.ask(op)).id);
}

// Only the general path decides the ops on a claim with an Idempotency-Key.
describe.each([
  { path: 'fast', flags: [] as const },
  { path: 'general', flags: ['keyed'] as const },
])('on the $path path', ({ flags }) => {
  const inSession = (ttlMs: number): Partial<WorkerOp> => ({
    session: 'uuid:session',
    ttlMs,
    flags: [...flags, 'newStub'],
  });

  test('the interim response comes at once, and the final one only after the commit', async () => {
    const { rig, a } = await alone();
    await a.ask(claim('alice', { flags }));
    const goOn = holdUp(a);
    const [id] = a.send([early('alice')]);
    expect(statusesOf(a, id)).toEqual([Event.released]);
    await rig.run(COMMIT_MS);
    expect(statusesOf(a, id)).toEqual([Event.released]);
    goOn();
    await rig.run(COMMIT_MS);
    expect(statusesOf(a, id)).toEqual(EARLY);
    rig.check();
  });

  test.each<[string, Partial<WorkerOp>]>([
    ['the longest TTL', { ttlMs: 60_000 }],
    ['a shared lock', { mode: 'shared' }],
    ['permits', { mode: 'semaphore', limit: 5, permits: 2 }],
    ['a session with the longest TTL', inSession(60_000)],
  ])('a claim with %s is released early', async (_, options) => {
    const { a } = await alone();
    await a.ask(claim('alice', { flags, ...options }));
    expect(await statusesAfter(a, early('alice'))).toEqual(EARLY);
  });

  test.each<[string, Partial<WorkerOp>]>([
    ['a longer TTL', { ttlMs: 60_001 }],
    ['a session with a longer TTL', inSession(60_001)],
    ['a lock delay', { lockDelayMs: 1 }],
  ])('a claim with %s is never released early', async (_, options) => {
    const { a } = await alone();
    await a.ask(claim('alice', { flags, ...options }));
    expect(await statusesAfter(a, early('alice'))).toEqual([204]);
  });

  test('a release that is not marked is never early', async () => {
    const { a } = await alone();
    await a.ask(claim('alice', { flags }));
    expect(await statusesAfter(a, release('alice'))).toEqual([204]);
  });

  test.each<[string, () => Promise<never>]>([
    ['is overdue', () => new Promise(() => {})],
    ['has failed', () => Promise.reject(new ShardError('unknown', 'no leader'))],
  ])('no release is early while a read of the shard %s', async (_, read) => {
    const { rig, a } = await alone();
    await a.ask(claim('alice', { flags }));
    vi.spyOn(a.connection, 'changedAfter').mockImplementation(read);
    await rig.run(LIMITS.termPollAloneMs + LIMITS.stallMs + COMMIT_MS);
    expect(await statusesAfter(a, early('alice'))).toEqual([204]);
  });

  test('a release is early during an upgrade too', async () => {
    const rig = await WorkerRig.begin();
    rig.upgrade = new UpgradeGate();
    const a = rig.start('a');
    await rig.run(1_000);
    await a.ask(claim('alice', { flags }));
    expect(await statusesAfter(a, early('alice'))).toEqual(EARLY);
  });
});

test("the release of a firing's claim is never early, with or without an outcome", async () => {
  const { a } = await alone();
  for (const flags of [[], ['failed'], ['succeeded']] as const) {
    const token = `alice-${flags.join()}`;
    await a.ask(claim(token, { firing: 'monday' }));
    expect(await statusesAfter(a, early(token, { flags }))).toEqual([204]);
  }
});

test('a loss, the end of a wait, and a release that grants a waiter have only their final responses', async () => {
  const { rig, a } = await alone();
  await a.ask(claim('alice'));
  expect(await statusesAfter(a, early('nobody'))).toEqual([410]);
  const [, carol] = a.send([wait('bob'), wait('carol')]);
  await rig.run(COMMIT_MS);
  expect(await statusesAfter(a, early('bob'))).toEqual([204]);
  expect(await statusesAfter(a, early('alice'))).toEqual([204]);
  expect(a.responses.get(carol)?.status).toBe(201);
});

test('if its commit is lost, the final response says so, and a retry releases the claim', async () => {
  const { rig, a } = await alone();
  await a.ask(claim('alice'));
  loseNext(rig, a);
  const { id, code } = await a.ask(early('alice'));
  expect(statusesOf(a, id)[0]).toBe(Event.released);
  expect(['outcome_unknown', 'shard_unavailable']).toContain(code);
  await rig.run(2_000);
  expect((await a.ask(claim('bob'))).code).toBe('lock_held');
  expect(await statusesAfter(a, release('alice'))).toEqual([204]);
});

// Only the first worker of a process polls the shard.
describe.each([0, 1])('worker %i of a quiet process', (index) => {
  const NOTICED_MS = LIMITS.termPollAloneMs + 2 * LIMITS.stallMs + COMMIT_MS;

  async function holding() {
    const rig = await WorkerRig.begin();
    const workers = rig.startWorkers('a', 2);
    await rig.run(LIMITS.rebalanceDelayMs + 5_000);
    const worker = workers[index];
    const [slot] = worker.served;
    await worker.ask(claim('alice', { slot, ttlMs: 60_000 }));
    return { rig, workers, worker, release: early('alice', { slot }) };
  }

  test.each([NOTICED_MS, 3_500, 10_000])('reports no release %i ms into an outage', async (ms) => {
    const { rig, workers, worker, release } = await holding();
    for (const { connection } of workers) connection.partitioned = true;
    await rig.run(ms);
    const [id] = worker.send([release]);
    await rig.run(COMMIT_MS);
    expect(statusesOf(worker, id)).not.toContain(Event.released);
  });

  test('releases early after half a minute without ops', async () => {
    const { rig, worker, release } = await holding();
    await rig.run(30_000);
    expect(await statusesAfter(worker, release)).toEqual(EARLY);
  });

  test('releases early again after an outage', async () => {
    const { rig, workers, worker, release } = await holding();
    for (const { connection } of workers) connection.partitioned = true;
    await rig.run(NOTICED_MS);
    for (const { connection } of workers) connection.heal();
    await rig.run(10_000);
    expect(await statusesAfter(worker, release)).toEqual(EARLY);
  });
});

test('the interim response is left out while rounds are crowded', async () => {
  setLimits({ earlyRoundResponsesMax: 10 });
  const { rig, a } = await alone();
  const reads = Array.from({ length: 1.5 * LIMITS.earlyRoundResponsesMax }, () =>
    release('', { kind: 'get' }),
  );
  await a.ask(claim('alice'));
  for (let i = 0; i < 40; i++) {
    a.send(reads);
    await rig.run(COMMIT_MS);
  }
  expect(await statusesAfter(a, early('alice'))).toEqual([204]);
  for (let i = 0; i < 20; i++) await a.ask(claim('bob'));
  expect(await statusesAfter(a, early('bob'))).toEqual(EARLY);
});

describe('a round with only early releases', () => {
  async function lingering(...before: WorkerOp[]) {
    setLimits({ earlyLingerMs: LONG_LINGER_MS });
    const { rig, a } = await alone();
    a.send([claim('alice'), ...before]);
    await rig.run(COMMIT_MS);
    const entriesBefore = entries(rig);
    const [id] = a.send([early('alice')]);
    return { rig, a, id, commits: () => entries(rig) - entriesBefore };
  }

  test('waits for company, but not for long', async () => {
    const { rig, a, id, commits } = await lingering();
    await rig.run(LONG_LINGER_MS - 1);
    expect(commits()).toBe(0);
    await rig.run(COMMIT_MS);
    expect(statusesOf(a, id)).toEqual(EARLY);
  });

  test('shares its commit with the next acquire, which is decided after it', async () => {
    const { rig, a, id, commits } = await lingering();
    await rig.run(COMMIT_MS);
    const [bob] = a.send([claim('bob')]);
    await rig.run(COMMIT_MS);
    expect([...a.responses.keys()].slice(-2)).toEqual([id, bob]);
    expect(a.responses.get(bob)?.status).toBe(201);
    expect(commits()).toBe(1);
  });

  test('is sent at once for a watcher', async () => {
    const { rig, a, id } = await lingering(watch());
    await rig.run(COMMIT_MS);
    expect(statusesOf(a, id)).toEqual(EARLY);
  });

  test('is sent at once in a stop', async () => {
    const { rig, a, id } = await lingering();
    void a.worker.stop();
    await rig.run(COMMIT_MS);
    expect(statusesOf(a, id)).toEqual(EARLY);
  });

  test('is sent at once for a handover', async () => {
    setLimits({ earlyLingerMs: 60_000 });
    const { rig, workers } = await WorkerRig.resolved('a', 'b');
    const [a] = workers;
    const [slot] = a.served;
    await a.ask(claim('alice', { slot }));
    const [id] = a.send([early('alice', { slot })]);
    void a.worker.leave();
    expect(await rig.until(() => !a.served.has(slot), 2_000)).toBe(true);
    await rig.run(COMMIT_MS);
    expect(statusesOf(a, id)).toEqual(EARLY);
  });
});
