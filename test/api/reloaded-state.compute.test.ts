/**
 * What is reloaded equals what was held. Random requests with every option pass a real front over each
 * protocol. The ops that it makes of them go to workers in virtual time, which then lose their slots in each way.
 *
 * HOLDFAST_RELOAD_RUNS sets the number of runs for each protocol, and HOLDFAST_RELOAD_SEED the seed.
 */
import * as fc from 'fast-check';
import { expect, onTestFinished, test } from 'vitest';
import { Authenticator } from '../../src/api/identity/auth.ts';
import { checkKeysFile, makeKey } from '../../src/platform/config/access/keys.ts';
import { LIMITS } from '../../src/platform/limits.ts';
import { Kind, Op } from '../../src/platform/op.ts';
import { slotKey } from '../../src/storage/slots/records.ts';
import {
  BatchBytes,
  readRecord,
  recordBytes,
  recordOf,
  writeRecord,
} from '../../src/worker/channel/op-record.ts';
import { durableState, rowsOf } from '../lock/slot-state.ts';
import { until } from '../../harness/patience.ts';
import { allSlots, type RigWorker, setLimits, SLOTS, WorkerRig } from '../worker/rig.ts';
import { call } from './rig/calls.ts';
import { type ApiRequest, type Protocol, PROTOCOLS, send } from './rig/protocols.ts';
import { type Rig, startRig } from './rig/rig.ts';
import { TEST_SEED } from '../../harness/seed.ts';

const RUNS = Number(process.env['HOLDFAST_RELOAD_RUNS'] ?? 2);
const SEED = Number(process.env['HOLDFAST_RELOAD_SEED'] ?? TEST_SEED);

const CALLERS = [{ principal: 'billing' }, { principal: 'ö'.repeat(32), namespace: 'tenant' }].map((who) => {
  const { key, id, hash } = makeKey();
  return { key, input: { id, hash, rights: ['lock', 'admin'], ...who } };
});
const KEYS = checkKeysFile({ keys: CALLERS.map(({ input }) => input) }, 'keys.yaml');

const label = fc.oneof(
  fc.constantFrom('billing', 'b'),
  fc.string({ unit: fc.constantFrom('a', '"', 'ü', '🔒'), minLength: 1, maxLength: 64 }),
);
/** Some begin like a label. */
const secret = fc.oneof(fc.uuid(), fc.stringMatching(/^billing[a-z]{15,57}$/));
/** Nothing expires during a run. */
const longMs = fc.integer({ min: 200_000, max: 300_000 });
const metadata = label.map((value) => ({ value }));
const some = <T extends object>(fields: { [K in keyof T]: fc.Arbitrary<T[K]> }) =>
  fc.record(fields, { requiredKeys: [] });

/** One lock: perhaps a session, a claim, a second claim or a waiter, and what happens to the first. */
const story = fc.record({
  caller: fc.constantFrom(...CALLERS),
  session: fc.option(some({ sessionId: secret, owner: label }), { nil: undefined, freq: 2 }),
  mode: fc.constantFrom<Partial<ApiRequest>>(
    {},
    { mode: 'shared' },
    { mode: 'semaphore', limit: 2 },
    { mode: 'semaphore', limit: 300, permits: 257 },
  ),
  claims: fc.array(
    fc.tuple(
      some({ owner: label, metadata, lockDelayMs: longMs, waitMs: longMs }),
      fc.oneof(some({ lockToken: secret }), fc.record({ idempotencyKey: fc.uuid() })),
    ),
    { minLength: 1, maxLength: 2 },
  ),
  ttlMs: longMs,
  change: fc.constantFrom('get', 'renew', 'downgrade', 'release', 'force', 'session.end'),
  metadata,
});
type Story = typeof story extends fc.Arbitrary<infer T> ? T : never;

async function tell(rig: Rig, protocol: Protocol, name: string, one: Story, key?: string): Promise<void> {
  const ask = (request: ApiRequest) => send(rig, protocol, request, key);
  const { ttlMs, change } = one;
  const opened = one.session && (await ask({ op: 'session.open', ttlMs, ...one.session }));
  const sessionId = (opened?.['sessionId'] as string | undefined) ?? one.session?.sessionId;
  const [first, second] = one.claims.map(([options, token]): ApiRequest => {
    return {
      op: 'acquire',
      name,
      ...one.mode,
      ...options,
      ...token,
      ...(sessionId ? { sessionId } : { ttlMs }),
    };
  });
  const lockToken = ((await ask(first))['lockToken'] as string | undefined) ?? first.lockToken!;
  if (second !== undefined) {
    const waiters = rig.worker.waiters.length;
    let isDone = false;
    // A wait that is never granted fails when the rig stops.
    void Promise.allSettled([ask(second)]).then(() => (isDone = true));
    await until(() => isDone || rig.worker.waiters.length > waiters, { interval: 1 });
  }
  if (change === 'renew')
    await ask({ op: change, name, lockToken, ttlMs: ttlMs + 1, metadata: one.metadata });
  else if (change === 'force') await ask({ op: change, name, reason: 'stuck' });
  else if (change === 'session.end' && sessionId) await ask({ op: change, sessionId });
  else if (change === 'downgrade' || change === 'release') await ask({ op: change, name, lockToken });
}

/** Returns the ops that reach the worker. Without its confirmation, an atomic batch stays pending. */
async function opsOf(protocol: Protocol, stories: readonly Story[], hasKeys: boolean): Promise<BatchBytes[]> {
  const rig = await startRig({ requestTimeoutMs: 60_000, ...(hasKeys && { auth: new Authenticator(KEYS) }) });
  onTestFinished(() => rig.stop());
  const ops: BatchBytes[] = [];
  rig.worker.onOp = (op) => void (op.kind !== Kind.confirm && ops.push(recordOf(op)));
  for (const [i, one] of stories.entries())
    await tell(rig, protocol, `lock ü ${i}`, one, hasKeys ? one.caller.key : undefined);
  const batch = {
    atomic: true,
    ops: ['x', 'y'].map((name) => ({ op: 'acquire', name, owner: 'batch', ttlMs: 200_000 })),
  };
  await call(rig, 'POST', '/v1/batch', batch, hasKeys ? { authorization: `Bearer ${CALLERS[1].key}` } : {});
  return [...ops];
}

async function workerWith(records: readonly BatchBytes[]): Promise<{ rig: WorkerRig; a: RigWorker }> {
  const rig = await WorkerRig.begin(1, 2);
  const a = rig.start('a');
  await rig.until(() => a.served.size === SLOTS, 5_000, 10);
  const op = new Op();
  for (const [id, record] of records.entries()) {
    readRecord(record, 0, op);
    Object.assign(op, { id, receivedAt: a.clock.now() });
    const batch = new BatchBytes(new ArrayBuffer(recordBytes(op)));
    writeRecord(batch, op);
    a.worker.submit(batch.bytes.buffer as ArrayBuffer, batch.length, a.seen);
  }
  await rig.run(100);
  return { rig, a };
}

const slotsOf = ({ worker }: RigWorker) => allSlots().map((slot) => worker.host.served.owned[slot]!.slot);

async function successorOf(rig: WorkerRig, leave: () => void): Promise<RigWorker> {
  const b = rig.start('b');
  leave();
  expect(await rig.until(() => b.served.size === SLOTS, 10_000, 10)).toBe(true);
  return b;
}

/** Each returns the worker that has the slots afterwards. */
const RELOADS: Record<string, (rig: WorkerRig, a: RigWorker) => Promise<RigWorker>> = {
  replay(rig, a) {
    expect(allSlots().some((slot) => rig.record(slot).checkpoint !== null)).toBe(false);
    return successorOf(rig, () => a.killWithLease());
  },
  async checkpoint(rig, a) {
    // A store that is low on space gets checkpoints at once.
    const status = a.connection.status.bind(a.connection);
    a.connection.status = async () => ({ ...(await status()), bytesInUse: 9, quotaBytes: 10 });
    const isSaved = () =>
      slotsOf(a).every(({ number, counter }) => counter === 0 || rig.record(number).checkpoint !== null);
    expect(await rig.until(isSaved, 2 * LIMITS.statusEveryMs, 50)).toBe(true);
    return successorOf(rig, () => a.killWithLease());
  },
  handover: (rig, a) => successorOf(rig, () => a.worker.setReachable(false)),
  async move(rig, a) {
    const shards = rig.stores.map(({ name }, weight) => ({ name, weight }));
    a.worker.setShardTargets({ shards, movesPerSecond: 1_000 });
    const hasMoved = () => allSlots().every((slot) => rig.stores[1].get(slotKey(slot)) !== undefined);
    expect(await rig.until(hasMoved, 10_000, 10)).toBe(true);
    return a;
  },
};

test.each(PROTOCOLS)('state from %s is the same after every kind of reload', async (protocol) => {
  setLimits({ reattachMs: 200_000, unconfirmedMs: 200_000 });
  const seen = new Set<string>();
  // A run is too slow to be shrunk, and the difference names the row.
  for (let run = 0; run < RUNS; run++) {
    const stories = await fc.sample(story, { numRuns: 40, seed: SEED + run });
    const ops = await opsOf(protocol, stories, run % 2 === 0);
    for (const [how, reload] of Object.entries(RELOADS)) {
      const { rig, a } = await workerWith(ops);
      const held = slotsOf(a).map(durableState);
      for (const row of slotsOf(a).flatMap(rowsOf))
        for (const [field, value] of Object.entries(row))
          if (value && value !== 1) seen.add(`${row.kind}.${field}`);
      expect(slotsOf(await reload(rig, a)).map(durableState), `${how}, run ${run}`).toEqual(held);
      rig.checkRun();
    }
  }
  const ofClaims = 'owner metadata principal limit permits lockDelayMs keyed session batch'.split(' ');
  const ofOthers = 'session.owner session.principal stub.principal batch.principal waiter.owner delay.owner';
  const wanted = [...ofClaims.map((field) => `claim.${field}`), ...ofOthers.split(' ')];
  expect(wanted.filter((one) => !seen.has(one))).toEqual([]);
});
