/** How long a lock has been held, and its waiter has waited, as the slot's later owners report it. */
import { expect, it, onTestFinished, vi } from 'vitest';
import { LIMITS } from '../../../src/platform/limits.ts';
import { EffectWriter } from '../../../src/lock/journal/effects.ts';
import { WAITERS_JSON_AT } from '../../../src/protocol/binary/response.ts';
import { alone, claim, loseNext, release, Wait, wait } from '../attached-clients-rig.ts';
import { allSlots, plannedWorker, type RigWorker, setLimits, SOON_MS, WorkerRig } from '../rig.ts';

const TTL_MS = 3_600_000;
const AGE_MS = 20_000;
/** Stored times are rounded to 10 ms, and a commit takes some time. */
const ERROR_MS = 50;
/** A slot that worker a hands over to worker b. */
const slot = allSlots().find(
  (one) => plannedWorker(one, [{ name: 'a' }, { name: 'b' }] as RigWorker[]).name === 'b',
)!;

interface Ages {
  readonly heldMs: number;
  readonly heldAtLeast?: true;
  readonly waiters: readonly { readonly waitedMs?: number; readonly waitedAtLeast?: true }[];
}

async function agesOf(rig: WorkerRig, name = 'lock'): Promise<Ages> {
  const owner = () => rig.workers.find(({ isDead, served }) => !isDead && served.has(slot));
  expect(await rig.until(() => owner() !== undefined, 20_000)).toBe(true);
  const { detail } = await owner()!.ask({ kind: 'get', slot, name, flags: ['waiters'] });
  return JSON.parse(`{${detail.slice(WAITERS_JSON_AT)}}`) as Ages;
}

/** Starts a worker, and waits until it has its share of the slots. */
async function join(rig: WorkerRig, name: string): Promise<RigWorker> {
  const worker = rig.start(name);
  await rig.run(LIMITS.rebalanceDelayMs + 1_000 + SOON_MS);
  return worker;
}

async function crash(rig: WorkerRig, worker: RigWorker, next: string): Promise<RigWorker> {
  worker.killWithLease();
  return join(rig, next);
}

const CHANGES: Record<string, (rig: WorkerRig, a: RigWorker) => Promise<unknown>> = {
  'a restart': (rig, a) => crash(rig, a, 'b'),
  'a handover': (rig) => join(rig, 'b'),
  'a handover and a restart': async (rig, a) => {
    const b = await join(rig, 'b');
    a.killWithLease();
    await crash(rig, b, 'c');
  },
  'an outage that undoes a release': async (rig, a) => {
    loseNext(rig, a);
    a.send([release('promoted', { slot }), release('plain', { slot, name: 'plain' })]);
    await rig.run(5_000);
  },
  'a jump of the wall clock': async (_, a) => a.clock.jumpWall(-TTL_MS),
};

it.each(Object.keys(CHANGES))('the times are true after %s', async (change) => {
  setLimits({ undoRowsMin: 0 });
  const { rig, a } = await alone();
  const longWait = (token: string) => new Wait(rig, wait(token, { slot, ttlMs: TTL_MS, waitMs: TTL_MS }));
  await a.ask(claim('first', { slot }));
  const [promoted, waiter] = [longWait('promoted'), longWait('waiter')];
  const queuedAt = rig.now;
  promoted.send();
  waiter.send();
  await rig.run(AGE_MS);
  const grantedAt = rig.now;
  await a.ask(release('first', { slot }));
  await a.ask(claim('plain', { slot, name: 'plain', ttlMs: TTL_MS }));
  await rig.run(AGE_MS);

  await CHANGES[change](rig, a);
  await agesOf(rig);
  waiter.sendAgain();
  await rig.run(SOON_MS);

  const near = (at: number) => expect.toSatisfy((ms: number) => Math.abs(rig.now - at - ms) < ERROR_MS);
  expect(await agesOf(rig)).toEqual({
    heldMs: near(grantedAt),
    waiters: [{ owner: 'waiter', mode: 'exclusive', waitId: expect.any(Number), waitedMs: near(queuedAt) }],
  });
  expect(await agesOf(rig, 'plain')).toEqual({ heldMs: near(grantedAt), waiters: [] });
  rig.checkRun();
});

it('a standby copy has the times of the journal', async () => {
  const { rig, a } = await alone();
  const b = await join(rig, 'b');
  await b.ask(claim('holder', { slot, ttlMs: TTL_MS }));
  await rig.run(AGE_MS);
  b.killWithLease();
  expect(await rig.until(() => a.served.has(slot), 20_000)).toBe(true);
  expect(await agesOf(rig)).toEqual({ heldMs: expect.toSatisfy((ms) => ms >= AGE_MS), waiters: [] });
});

it('a claim that was stored without its time has a lower bound, which later owners keep', async () => {
  const rig = await WorkerRig.begin();
  // Releases before 0.12.0 put no time into their entries.
  const stamp = vi.spyOn(EffectWriter.prototype, 'stamp').mockImplementation(() => undefined);
  onTestFinished(() => stamp.mockRestore());
  await (await join(rig, 'old')).ask(claim('old', { slot, ttlMs: TTL_MS }));
  const waiter = new Wait(rig, wait('waiter', { slot, waitMs: TTL_MS }));
  waiter.send();
  await rig.run(10 * AGE_MS);
  rig.workers[0].killWithLease();
  const a = rig.start('a');
  waiter.sendAgain();
  await agesOf(rig);
  stamp.mockRestore();
  await a.ask(claim('new', { slot, name: 'new', ttlMs: TTL_MS }));
  await rig.run(AGE_MS);
  await join(rig, 'b');
  const heldMs = expect.toSatisfy((ms) => ms >= AGE_MS && ms < 10 * AGE_MS);
  expect(await agesOf(rig)).toEqual({
    heldMs,
    heldAtLeast: true,
    waiters: [expect.objectContaining({ waitedMs: heldMs, waitedAtLeast: true })],
  });
  expect(await agesOf(rig, 'new')).toEqual({ heldMs, waiters: [] });
  rig.check();
});
