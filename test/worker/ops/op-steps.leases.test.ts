/**
 * Admission counts ops, so no op may cost much more on a crowded lock than on an ordinary one. Its steps may grow with
 * the logarithm of the crowd, or the worker must reject a burst of it, as it does for expensive reads.
 */
import { describe, expect, test } from 'vitest';
import type { WorkerOp } from '../words.ts';
import { startCounting } from './step-counter.ts';

const takeSteps = await startCounting();
const { replayEntry } = await import('../../../src/lock/journal/replay.ts');
const { Slot } = await import('../../../src/lock/slot.ts');
const { LIMITS } = await import('../../../src/platform/limits.ts');
const { Kind } = await import('../../../src/platform/op.ts');
const { ENDED_KEEP_MS, SlotRig } = await import('../../lock/slot-rig.ts');
const { alone, SLOT } = await import('../attached-clients-rig.ts');

type KindName = keyof typeof Kind;
type Words = Omit<WorkerOp, 'kind' | 'slot' | 'name'>;

const FEW = 100;
/** log(10,000) / log(100) */
const GROWTH_MAX = 2;
/**
 * The first round is not counted, and then the cheaper one. That leaves out background work, and what is done once
 * for a crowd: building an index, and telling each holder twice that someone waits.
 */
const ROUNDS = 3;
/** A tick of the worker can fall into the count of one size only. */
const TICK_STEPS = 700;
const SESSION = 'uuid:crowd';

const on = (kind: KindName, words: Words = {}): WorkerOp => ({ kind, slot: SLOT, name: 'lock', ...words });
const member = (i: number): Words => ({ token: `uuid:${i}`, attempt: i + 1 });
const times = <T>(length: number, make: (i: number) => T): T[] => Array.from({ length }, (_, i) => make(i));

interface Crowd {
  readonly sizeMax: number;
  /** What member `i` asks for. */
  claim(i: number): Words;
  /** What happens before the members come, and to each of them afterwards. */
  readonly before?: readonly WorkerOp[];
  readonly after?: (i: number) => WorkerOp;
}

const PERMIT = { mode: 'semaphore', limit: LIMITS.holdersMax } as const;
const WAIT = { waitMs: 600_000 };
const holder = (words: Words): WorkerOp => on('acquire', { token: 'uuid:holder', ...words });
const cancelWith = (flag: 'silent' | 'detach') => (i: number) =>
  on('cancel', { ...member(i), flags: [flag] });

const CROWDS: Record<string, Crowd> = {
  'holders of permits': { sizeMax: LIMITS.holdersMax, claim: () => PERMIT },
  'readers in one session': {
    sizeMax: LIMITS.holdersMax,
    claim: () => ({ mode: 'shared', session: SESSION, flags: ['newStub'] }),
  },
  'waiters for different firings': {
    sizeMax: LIMITS.waitersMax,
    before: [holder({})],
    claim: (i) => ({ ...WAIT, firing: `firing ${i}` }),
  },
  'silent waiters': {
    sizeMax: LIMITS.waitersMax,
    before: [holder({})],
    claim: () => WAIT,
    after: cancelWith('silent'),
  },
  'detached waiters that others may pass': {
    sizeMax: LIMITS.waitersMax,
    // Until this waiter leaves, it keeps the others from being granted.
    before: [holder(PERMIT), on('acquire', { ...PERMIT, ...WAIT, token: 'uuid:all', permits: PERMIT.limit })],
    claim: () => ({ ...PERMIT, ...WAIT }),
    after: cancelWith('detach'),
  },
};

function setUpOf({ before = [], claim, after }: Crowd, size: number): WorkerOp[] {
  return [
    on('sessionOpen', { session: SESSION }),
    ...before,
    ...times(size, (i) => on('acquire', { ...member(i), ...claim(i) })),
    ...(after ? times(size, after) : []),
    on('release', { token: 'uuid:all' }),
  ];
}

/** What the ops of one round can refer to. */
interface Targets {
  /** Takes a member from the end of the crowd, where a search finds it last. No other op gets the same one. */
  readonly next: () => Words;
  /** Someone who is not in the crowd, but asks for the same. */
  readonly stranger: () => Words;
  readonly id: string;
}

const tokenOf = ({ token, attempt }: Words): Words => ({ token: token!, attempt: attempt! });
const byToken = (kind: KindName, { next, stranger }: Targets, more: Words = {}): WorkerOp[] =>
  [next(), stranger(), { token: 'uuid:holder', attempt: 0 }].map((who) =>
    on(kind, { ...tokenOf(who), ...more }),
  );
const ofSession = (kind: KindName) => (): WorkerOp[] => [on(kind, { session: SESSION })];

/** The ops that are tried for each kind, in this order. A new kind needs an entry. */
const OPS: Record<KindName, (targets: Targets) => WorkerOp[]> = {
  renew: (targets) => byToken('renew', targets, { metadata: targets.id }),
  verify: (targets) => [...byToken('verify', targets), on('verify', { fencingToken: 1 })],
  downgrade: ({ next }) => [on('downgrade', tokenOf(next()))],
  adopt: ({ next, id }) => [on('adopt', { ...tokenOf(next()), newToken: `uuid:new ${id}` })],
  release: ({ next, stranger }) => [
    on('release', tokenOf(next())),
    on('release', tokenOf(stranger())),
    on('release', { ...tokenOf(stranger()), flags: ['succeeded'] }),
  ],
  cancel: ({ next }) => [
    on('cancel', tokenOf(next())),
    on('cancel', { ...tokenOf(next()), flags: ['silent'] }),
  ],
  acquire: ({ next, stranger, id }) => [
    on('acquire', next()),
    on('acquire', { ...stranger(), waitMs: 0 }),
    on('acquire', { ...stranger(), ...WAIT }),
    on('acquire', { token: `uuid:writer ${id}` }),
  ],
  force: () => [on('force', { fencingToken: 1 })],
  // The session and one or two claims precede the crowd, so this is the number of one of these two members.
  cancelWait: ({ next }) => [
    on('cancelWait', { fencingToken: Math.max(next().attempt!, next().attempt!) + 2 }),
  ],
  jobSkip: ({ next, id }) => [on('jobSkip', { firing: id }), on('jobSkip', { firing: next().firing ?? id })],
  jobGet: () => [on('jobGet', { limit: 1 })],
  jobReset: ({ id }) => [on('jobReset', { firing: id })],
  sessionOpen: ({ id }) => [on('sessionOpen', { session: `uuid:${id}` })],
  sessionJoin: ofSession('sessionJoin'),
  sessionActivate: ofSession('sessionActivate'),
  sessionRenew: ofSession('sessionRenew'),
  sessionGet: ofSession('sessionGet'),
  sessionEnd: ({ id }) => [on('sessionEnd', { session: `uuid:${id}` })],
  stubRenew: ofSession('stubRenew'),
  stubEnd: ({ id }) => [on('stubEnd', { session: `uuid:${id}` })],
  confirm: ({ id }) => [on('confirm', { batch: `uuid:${id}` })],
  get: () => [on('get'), on('get', { flags: ['waiters'] })],
  // Last, because the count begins anew after the watch has been cancelled.
  watch: () => [on('watch', { attempt: 1_000_000 })],
  // The front admits these as expensive reads, and scans.test.ts checks the worker's share of time for them.
  list: () => [],
};

/** Each op with a name that is the same in every round. */
function opsOf(crowd: Crowd, size: number): [string, WorkerOp][] {
  let [last, newest] = [size, size];
  const who = (i: number): Words => ({ ...member(i), ...crowd.claim(i) });
  const targets = { next: () => who(--last), stranger: () => who(newest++) };
  return times(ROUNDS, (round) =>
    Object.entries(OPS).flatMap(([kind, make]) =>
      make({ ...targets, id: `round ${round}` }).map((op, i): [string, WorkerOp] => [`${kind} ${i}`, op]),
    ),
  ).flat();
}

async function measure(crowd: Crowd, size: number) {
  const { rig, a } = await alone();
  const send = async (ops: readonly WorkerOp[], ms: number): Promise<number[]> => {
    const ids = a.send(ops);
    await rig.run(ms);
    return ids;
  };
  await send(setUpOf(crowd, size), 300);
  const steps = new Map<string, number>();
  for (const [name, op] of opsOf(crowd, size)) {
    await send([op], 5);
    steps.set(name, steps.has(name) ? Math.min(await takeSteps(), steps.get(name)!) : Infinity);
    if (op.kind !== 'watch') continue;
    await send([on('cancel', { attempt: op.attempt! })], 200);
    await takeSteps();
  }
  const { places, queueLength } = await a.ask(on('get'));
  expect(places.length + queueLength, 'the crowd is still there').toBeGreaterThan(size - 30);
  const isCharged = async (op: WorkerOp): Promise<boolean> => {
    const ids = await send(
      times(20, (i) => ({ ...op, attempt: 2_000_000 + i })),
      500,
    );
    return ids.some((id) => a.responses.get(id)?.code === 'overloaded');
  };
  return { rig, steps, isCharged };
}

/** The steps in which a standby copy or a successor applies the effects of all these ops. */
async function replaySteps(crowd: Crowd, size: number): Promise<number> {
  const rig = new SlotRig();
  const copy = new Slot(rig.slot.number, ENDED_KEEP_MS);
  const decide = (ops: readonly WorkerOp[]): void => {
    for (const op of ops) if (op.kind !== 'watch') rig.run(op);
    rig.seal();
  };
  const replay = (): void => {
    for (const entry of rig.entries.splice(0)) replayEntry(entry, 0, entry.length, () => copy, rig.now);
  };
  decide(setUpOf(crowd, size));
  replay();
  decide(opsOf(crowd, size).map(([, op]) => op));
  await takeSteps();
  replay();
  return takeSteps();
}

test('every kind of op is tried', () => {
  expect(Object.keys(OPS).sort()).toEqual(Object.keys(Kind).sort());
});

describe.each(Object.entries(CROWDS))('among %s', (_, crowd) => {
  test('an op takes about as many steps as among a few, or is charged', async () => {
    const few = await measure(crowd, FEW);
    few.rig.checkRun();
    const many = await measure(crowd, crowd.sizeMax);
    const uncharged: string[] = [];
    for (const [name, op] of new Map(opsOf(crowd, crowd.sizeMax))) {
      const [before, after] = [few.steps.get(name)!, many.steps.get(name)!];
      if (after > GROWTH_MAX * before + TICK_STEPS && !(await many.isCharged(op)))
        uncharged.push(`${name}: ${before} → ${after} steps`);
    }
    expect(uncharged).toEqual([]);
    many.rig.checkRun();
  });

  test('so does the replay of its effects', async () => {
    expect(await replaySteps(crowd, crowd.sizeMax)).toBeLessThan(
      GROWTH_MAX * (await replaySteps(crowd, FEW)),
    );
  });
});

test.each([on('force'), on('stubEnd', { session: SESSION })])(
  '$kind ends all holders in about as many steps for each, which their acquires have paid for',
  async (op) => {
    const stepsForEach = async (size: number): Promise<number> => {
      const rig = new SlotRig();
      for (const one of setUpOf(CROWDS['readers in one session'], size)) rig.run(one);
      await takeSteps();
      expect(rig.run(op).released).toBe(size);
      return (await takeSteps()) / size;
    };
    expect(await stepsForEach(LIMITS.holdersMax)).toBeLessThan(GROWTH_MAX * (await stepsForEach(FEW)));
  },
);

test('a release with an outcome finds its firing in about as many steps among many records', async () => {
  const stepsAmong = async (records: number): Promise<number> => {
    const rig = new SlotRig();
    const report = (i: number): number => rig.run(on('release', { ...member(i), flags: ['failed'] })).status;
    const run = (i: number): void => {
      rig.run(on('acquire', { ...member(i), firing: `firing ${i}` }));
      report(i);
    };
    times(records, run);
    report(0);
    run(records);
    await takeSteps();
    expect([0, records, records + 1].map(report)).toEqual([204, 204, 410]);
    return takeSteps();
  };
  expect(await stepsAmong(3_000)).toBeLessThan(GROWTH_MAX * (await stepsAmong(FEW)));
});
