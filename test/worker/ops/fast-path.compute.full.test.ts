/**
 * Runs the same random history on two workers, one of which has its fast path switched off.
 * Their messages, counters and stores (journal, checkpoints, audit trail) must be equal, byte for byte.
 */
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { LIMITS } from '../../../src/platform/limits.ts';
import { Reason } from '../../../src/platform/metrics/general-path.ts';
import { KIND_NAMES, KindFlag, MODE_NAMES, Op } from '../../../src/platform/op.ts';
import type { Quota } from '../../../src/platform/config/access/allowances.ts';
import { BatchBytes, readRecord } from '../../../src/worker/channel/op-record.ts';
import { EFFECT_BYTES_MAX } from '../../../src/lock/journal/effects.ts';
import { type RigWorker, setLimits, SLOTS, type SlotOp, WorkerRig } from '../rig.ts';

const rarely = <T>(usual: T, ...others: T[]): fc.Arbitrary<T> =>
  fc.oneof(
    { weight: 12, arbitrary: fc.constant(usual) },
    { weight: 1, arbitrary: fc.constantFrom(...others) },
  );

const NAMES = ['a', 'order/1234567', 'team\0b', 'n'.repeat(LIMITS.nameBytesMax), 'order/7654321'];

/** Each lock gets new tokens in each epoch, because a token can't be used again after its claim. */
function anOp(epoch: number): fc.Arbitrary<SlotOp> {
  return fc
    .record({
      kind: fc.oneof(
        { weight: 12, arbitrary: fc.constantFrom('acquire', 'acquire', 'release', 'renew', 'get', 'verify') },
        { weight: 1, arbitrary: fc.constantFrom('force', 'watch', 'cancel', 'downgrade') },
      ),
      lock: fc.nat(NAMES.length - 1),
      token: fc.constantFrom(`uuid:${epoch}`, `uuid:${epoch}`, `text-${epoch}`, `uuid:${epoch - 1}`),
      principal: rarely('', 'ci', 'cd'),
      ttlMs: fc.constantFrom(0, 1_000, 1_000, 2_500, LIMITS.ttlMsMax),
      owner: fc.constantFrom('', 'me', 'o'.repeat(LIMITS.ownerBytesMax)),
      metadata: fc.constantFrom('', '', '', '{}', `{"k":"${'v'.repeat(1_000)}"}`),
      fencingToken: fc.nat(6),
      mode: fc.constantFrom('exclusive', 'exclusive', 'shared', 'semaphore'),
      limit: fc.constantFrom(2, 2, 300),
      permits: rarely(0, 2),
      waitMs: fc.constantFrom(0, 0, 0, 300),
      lockDelayMs: fc.constantFrom(0, 0, 0, 200),
      isSentOnce: fc.boolean(),
      isEarly: fc.boolean(),
      flags: fc.subarray(['full', 'madeToken', 'events', 'forwarded'] as const),
      specialFlags: rarely<readonly ('keyed' | 'cached' | 'resumed')[]>(
        [],
        ['keyed'],
        ['cached'],
        ['resumed'],
      ),
      connection: fc.constantFrom(1, 1, 2, 0xffff_fff0),
      address: fc.constantFrom('', '7f000001', '20010db8000000000000000000000001'),
    })
    .map(({ lock, flags, specialFlags, waitMs, limit, permits, isSentOnce, ...op }) => {
      const isAcquire = op.kind === 'acquire';
      return {
        ...op,
        name: NAMES[lock],
        slot: [0, 0, 1, SLOTS - 1, 0][lock],
        ...(isAcquire ? { waitMs } : { mode: 'exclusive', lockDelayMs: 0 }),
        ...(isAcquire && op.mode === 'semaphore' && { limit, permits }),
        ...(op.kind === 'force' && { metadata: '' }),
        ...(op.kind !== 'verify' && { fencingToken: 0 }),
        attempt: (isAcquire && waitMs > 0) || op.kind === 'watch' ? 1 : 0,
        origin: flags.includes('events') ? 70_000 : 0,
        flags: [
          ...flags,
          ...specialFlags,
          ...(isSentOnce && op.kind === 'release' ? ['sentOnce' as const] : []),
        ],
      };
    });
}

/** Few random renewals have the holder's token and principal. */
function withRenewal(op: SlotOp): SlotOp[] {
  const noOptions = {
    mode: 'exclusive',
    limit: 0,
    permits: 0,
    waitMs: 0,
    lockDelayMs: 0,
    attempt: 0,
  } as const;
  return [op, { ...op, ...noOptions, kind: 'renew', ttlMs: 1_500, metadata: '' }];
}

/** Uses a lock in a session, whose stub may be missing, new, renewed, expired, ended or somebody else's. */
function inSession(epoch: number): fc.Arbitrary<SlotOp[]> {
  return fc
    .record({
      op: anOp(epoch).filter(({ kind }) => kind === 'acquire'),
      session: rarely(`uuid:s${epoch >> 1}`, `text-${epoch >> 1}`, 's'.repeat(LIMITS.tokenBytesMax)),
      mayCreateStub: fc.constantFrom(true, false, false),
      hasOwnLock: fc.boolean(),
      number: fc.nat(999),
      kinds: fc.subarray(['stubRenew', 'get', 'verify', 'renew', 'release'] as const),
      ending: rarely<'stubEnd'[]>([], ['stubEnd']),
    })
    .map(({ op, session, mayCreateStub, hasOwnLock, number, kinds, ending }) => {
      const name = hasOwnLock ? `${op.name.slice(0, 20)}/${number}` : op.name;
      const first = { ...op, name, session, token: `in-session-${number}` };
      return [
        mayCreateStub ? { ...first, flags: [...op.flags!, 'newStub'] } : first,
        ...[...kinds, ...ending].map((kind) => ({ ...withRenewal(first)[1], kind })),
      ];
    });
}

interface Step {
  readonly ops: readonly SlotOp[];
  /** How long ago the front received the ops. */
  readonly ageMs: number;
  /** The time until the next step. */
  readonly thenMs: number;
}

const aHistory = (hasSessions = false): fc.Arbitrary<Step[]> =>
  fc.tuple(
    ...Array.from({ length: 24 }, (_, i) =>
      fc.record<Step>({
        ops: fc
          .array(
            fc.oneof(
              { weight: 9, arbitrary: fc.tuple(anOp(i >> 2)) },
              anOp(i >> 2).map(withRenewal),
              ...(hasSessions ? [{ weight: 5, arbitrary: inSession(i >> 2) }] : []),
            ),
            {
              maxLength: 16,
              size: 'max',
            },
          )
          .map((ops) => ops.flat()),
        ageMs: rarely(0, 30, 9_000),
        thenMs: fc.constantFrom(0, 0, 0.3, 1, 5, 40, 1_005, 1_100),
      }),
    ),
  );

interface Setup {
  readonly name: string;
  readonly hasTrail: boolean;
  readonly hasSessions?: boolean;
  readonly trailsRenewals?: boolean;
  /** Every op has this principal, unless it has one of its own. */
  readonly principal?: string;
  /** The slots' counters begin here. */
  readonly counter?: number;
  readonly quotas?: readonly Quota[];
  readonly limits?: Parameters<typeof setLimits>[0];
}

/** Counts by kind and option the ops that the fast path decides, or makes it decline them all. */
function observeFastPath({ worker }: RigWorker, decided: Map<string, number> | undefined): void {
  const { fastPath } = worker.shards[0].intake;
  const [begin, decide] = [fastPath.begin.bind(fastPath), fastPath.decide.bind(fastPath)];
  let current = new BatchBytes(new ArrayBuffer(0));
  fastPath.begin = (batch, now, closedFor) =>
    begin((current = batch), now, decided === undefined ? Reason.stalled : closedFor);
  // The one counter in which the paths differ.
  worker.host.counters.countGeneralPath = () => {};
  fastPath.decide = (record) => {
    if (!decide(record)) return false;
    const op = new Op();
    readRecord(current, record, op);
    const cases: string[] = [KIND_NAMES[op.kind], MODE_NAMES[op.mode]];
    if (op.sessionLength > 0) cases.push(`${cases[0]} in a session`);
    if (op.waitMs > 0) cases.push('waitMs');
    if (op.lockDelayMs > 0) cases.push('lockDelayMs');
    if (op.flags & KindFlag.sentOnce.bit) cases.push('sentOnce');
    if (op.isEarly) cases.push('early');
    for (const one of cases) decided!.set(one, (decided!.get(one) ?? 0) + 1);
    return true;
  };
}

const hex = (bytes: Uint8Array): string => Buffer.from(bytes).toString('hex');

async function run(history: readonly Step[], setup: Setup, decided?: Map<string, number>): Promise<unknown> {
  const rig = await WorkerRig.begin();
  const a = rig.start('a', setup);
  await rig.until(() => a.served.size === SLOTS, 5_000, 10);
  for (const owned of a.worker.host.served.owned) owned!.slot.counter = setup.counter ?? 0;
  a.worker.setQuotas(setup.quotas ?? []);
  observeFastPath(a, decided);
  let id = 0;
  const slots: unknown[] = [];
  for (const { ops, ageMs, thenMs } of history) {
    const sent = ops.map((op) => ({ ...op, id: ++id, principal: op.principal || (setup.principal ?? '') }));
    a.send(sent, a.seen, ageMs);
    await rig.run(thenMs);
    for (const number of [0, 1, SLOTS - 1]) {
      const { counter, count, held, sizeBytes, changedIn } = a.worker.host.served.owned[number]!.slot;
      slots.push([counter, count, held, sizeBytes, changedIn]);
    }
  }
  await rig.run(3_000);
  rig.checkRun();
  const messages = rig.heard.map(({ by: _by, ...message }) =>
    'buffer' in message
      ? { ...message, buffer: hex(new Uint8Array(message.buffer, 0, message.length)) }
      : message,
  );
  const stored = rig.store
    .range('\0', '\xff', 1e6, false)
    .entries.map(({ key, value }) => `${key} ${hex(value)}`);
  const activity = [a.worker.host.activity.taken, a.worker.host.activity.contended].map((names) =>
    [...names.entries()].map((i) => [names.keyOf(i), names.recent(i, 0, 0), names.recent(i, 1, 0)]),
  );
  return { messages, stored, slots, activity, counters: hex(new Uint8Array(a.counterBytes)) };
}

const SETUPS: readonly Setup[] = [
  { name: 'without an audit trail', hasTrail: false },
  { name: 'with an audit trail and API keys', hasTrail: true, principal: 'ci' },
  {
    name: 'with all renewals audited, and large counters',
    hasTrail: true,
    trailsRenewals: true,
    counter: 2 ** 40,
  },
  {
    name: 'with rounds that fill up, and frequent checkpoints',
    hasTrail: true,
    limits: { entryBytesMax: EFFECT_BYTES_MAX + 3_000, roundResponsesMax: 4, journalBytesMax: 2_000 },
  },
  {
    name: 'with slots that are nearly full',
    hasTrail: false,
    limits: { slotBytesMax: 1_500, endedTokensMax: 4 },
  },
  {
    name: 'with quotas that are often reached',
    hasTrail: false,
    principal: 'ci',
    quotas: [
      { scope: 'principals', name: 'ci', locks: 4, waiters: 1, sessions: 0, sockets: 0 },
      { scope: 'namespaces', name: '*', locks: 3, waiters: 9, sessions: 0, sockets: 0 },
    ],
  },
  { name: 'with an arena that runs out of space', hasTrail: false, limits: { arenaBytesMax: 1_200 } },
  { name: 'with sessions that fill up', hasTrail: false, hasSessions: true, limits: { sessionLocksMax: 3 } },
  {
    name: 'with sessions, an audit trail, quotas and frequent checkpoints',
    hasTrail: true,
    hasSessions: true,
    principal: 'ci',
    quotas: [{ scope: 'principals', name: 'ci', locks: 12, waiters: 9, sessions: 0, sockets: 0 }],
    limits: { journalBytesMax: 2_000 },
  },
];

describe('the fast path gives the same results as the general path', () => {
  it.each(SETUPS)('$name', async (setup) => {
    setLimits(setup.limits ?? {});
    const decided = new Map<string, number>();
    const property = fc.property(aHistory(setup.hasSessions), async (history) => {
      expect(await run(history, setup, decided)).toEqual(await run(history, setup));
    });
    await fc.assert(property, {
      numRuns: Number(process.env['FAST_PATH_RUNS'] ?? 12),
      endOnFailure: true,
    });
    for (const kind of ['acquire', 'renew', 'release', 'get', 'verify'])
      expect(decided.get(kind), `${kind} on the fast path`).toBeGreaterThanOrEqual(5);
    for (const option of ['shared', 'semaphore', 'waitMs', 'lockDelayMs', 'sentOnce', 'early'])
      expect(decided.get(option), `${option} on the fast path`).toBeGreaterThan(0);
    for (const kind of setup.hasSessions ? ['acquire', 'release'] : [])
      expect(decided.get(`${kind} in a session`), `${kind} in a session`).toBeGreaterThan(20);
  });

  it('with a lock that has expired before its timer fires', async () => {
    const lock = { slot: 0, name: 'a', token: 'a', ttlMs: 1_000 };
    const read: Step = { ops: [{ ...lock, kind: 'get' }], ageMs: 0, thenMs: 0.5 };
    const history = [{ ops: [{ ...lock, kind: 'acquire' }], ageMs: 0, thenMs: 1_000 } as const];
    const steps = [...history, ...Array.from({ length: 120 }, () => read)];
    expect(await run(steps, SETUPS[1], new Map())).toEqual(await run(steps, SETUPS[1]));
  });

  it('with a stub that is foreign, full, or expired before its timer fires', async () => {
    setLimits({ sessionLocksMax: 3 });
    const lock = (name: string, more: Partial<SlotOp> = {}): SlotOp => ({
      kind: 'acquire',
      slot: 0,
      name,
      token: name,
      session: 's',
      ttlMs: 1_000,
      ...more,
    });
    const first = [
      lock('a', { flags: ['newStub'] }),
      lock('a', { kind: 'renew' }),
      lock('foreign', { principal: 'cd' }),
      ...['b', 'c', 'too many'].map((name) => lock(name)),
      lock('c', { kind: 'release' }),
    ];
    const history: Step[] = [{ ops: first, ageMs: 0, thenMs: 1_000 }];
    for (let i = 0; i < 120; i++)
      history.push({
        ops: [lock(`late-${i}`), lock(`late-${i}`, { kind: 'release' })],
        ageMs: 0,
        thenMs: 0.5,
      });
    expect(await run(history, SETUPS[1], new Map())).toEqual(await run(history, SETUPS[1]));
  });
});
