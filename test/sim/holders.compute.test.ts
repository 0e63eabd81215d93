/** Seeded runs of real workers in which nobody helps: no operator, and no record of the store outside it. */
import { expect, it } from 'vitest';
import { Random } from '../../harness/random.ts';
import { claim, journal, loseNext, release, SLOT } from '../worker/attached-clients-rig.ts';
import { type RigWorker, WorkerRig } from '../worker/rig.ts';
import type { ParsedResponse, WorkerOp } from '../worker/words.ts';
import { readJournalEntry } from '../lock/journal/documented-reader.ts';

const SEEDS = Array.from({ length: 12 }, (_, seed) => seed + 1);
const HOUR_MS = 3_600_000;

const living = (rig: WorkerRig): RigWorker[] => rig.workers.filter(({ isDead }) => !isDead);
const startNext = (rig: WorkerRig): RigWorker => rig.start(`p${rig.workers.length}`);

async function ownerOf(rig: WorkerRig): Promise<RigWorker> {
  const find = (): RigWorker | undefined => living(rig).find(({ served }) => served.has(SLOT));
  expect(await rig.until(() => find() !== undefined, 60_000, 10)).toBe(true);
  return find()!;
}

/** Retries like a client, until the outcome is known. */
async function settle(rig: WorkerRig, op: WorkerOp): Promise<ParsedResponse> {
  for (;;) {
    const owner = await ownerOf(rig);
    const [id] = owner.send([op]);
    await rig.until(() => owner.responses.has(id) || owner.bounced.includes(id), 20_000);
    const response = owner.responses.get(id);
    if (response !== undefined && response.status < 500) return response;
  }
}

/** Takes the lock from whoever holds it, and returns the fencing token. */
async function nextToken(rig: WorkerRig, token: string): Promise<number> {
  await settle(rig, { kind: 'force', slot: SLOT, name: 'lock', metadata: 'test' });
  const { code, fencingToken } = await settle(rig, claim(token));
  expect(code).toBe('');
  return fencingToken;
}

/** Disturbs the slot's owner without losing data. */
async function disturb(rig: WorkerRig, random: Random): Promise<void> {
  const owner = await ownerOf(rig);
  const fault = random.pick(['crash', 'end of term', 'lost commit', 'arrival', 'none']);
  if (fault === 'crash') owner.killWithLease();
  if (fault === 'end of term') owner.endLeases();
  if (fault === 'lost commit') loseNext(rig, owner);
  if (fault === 'crash' || fault === 'arrival') startNext(rig);
}

it.each(SEEDS)('fencing tokens rise across older copies and empty stores (seed %i)', async (seed) => {
  const random = new Random(seed);
  const rig = await WorkerRig.begin(seed);
  const copies = [rig.store.snapshot()];
  startNext(rig);
  let last = 0;
  for (let step = 0; step < 8; step++) {
    await disturb(rig, random);
    for (let grant = random.below(3); grant >= 0; grant--) {
      const token = await nextToken(rig, `${step}.${grant}`);
      expect(token).toBeGreaterThan(last);
      last = token;
      copies.push(rig.store.snapshot());
    }
    if (step % 2 === 0) continue;
    for (const worker of living(rig)) worker.kill();
    await rig.run(100);
    random.pick(copies)();
    startNext(rig);
  }
  rig.checkRun();
});

it.each([
  ['behind', -HOUR_MS, 0],
  ['beyond the highest floor', 1e13, 1],
])('a clock that is %s lowers no token, and stops no service', async (_, offsetMs, errors) => {
  const rig = await WorkerRig.begin();
  const first = startNext(rig);
  const before = await nextToken(rig, 'a');
  await settle(rig, release('a'));
  first.killWithLease();
  startNext(rig).clock.jumpWall(offsetMs);
  expect(await nextToken(rig, 'b')).toBe(before + 2);
  expect(rig.heard.filter((said) => said.kind === 'log' && said.level === 'error')).toHaveLength(errors);
});

it('the counter jumps once', async () => {
  const rig = await WorkerRig.begin();
  startNext(rig);
  expect(String(await nextToken(rig, 'b'))).toHaveLength(16);
  await rig.run(1_000);
  await nextToken(rig, 'c');
  expect(journal(rig).flatMap((entry) => readJournalEntry(entry).map(({ kind }) => kind))).toEqual(
    'raised granted cleared granted'.split(' '),
  );
  rig.check();
});

it.each(SEEDS)(
  'exactly one adopter of a handle wins, whatever happens to its requests (seed %i)',
  async (seed) => {
    const random = new Random(seed);
    const rig = await WorkerRig.begin(seed);
    startNext(rig);
    let holder = 'uuid:first';
    const { fencingToken } = await settle(rig, claim('first', { ttlMs: 3_600_000 }));
    for (let round = 0; round < 4; round++) {
      const adopts = ['uuid:a', 'uuid:b', 'long-'.repeat(10)].map((prefix): WorkerOp => ({
        kind: 'adopt',
        slot: SLOT,
        name: 'lock',
        token: holder,
        newToken: prefix + round,
      }));
      // The responses to these first attempts are lost.
      (await ownerOf(rig)).send(adopts.filter(() => random.below(2) === 0));
      await rig.run(random.between(0, 3));
      const winners: string[] = [];
      for (const adopt of adopts) {
        await disturb(rig, random);
        const response = await settle(rig, adopt);
        expect(response).toMatchObject(response.code === '' ? { fencingToken } : { code: 'not_held' });
        if (response.code === '') winners.push(adopt.newToken!);
      }
      expect(winners).toHaveLength(1);
      expect((await settle(rig, release('', { token: holder }))).code).toBe('not_held');
      [holder] = winners;
    }
    rig.check();
  },
);

it.each(SEEDS)(
  "a wide session's renewal reports every lost lock, whoever owns it (seed %i)",
  async (seed) => {
    const random = new Random(seed);
    const rig = await WorkerRig.begin(seed);
    startNext(rig);
    const [session, ttlMs] = ['uuid:session', 60_000];
    // The session's home has moved, so it doesn't know when the session was last intact.
    const renewal = {
      kind: 'stubRenew',
      slot: SLOT,
      name: '',
      session,
      ttlMs,
      fencingToken: 2 ** 32 - 1,
    } as const;
    const renew = async (): Promise<ParsedResponse> => {
      for (let faults = random.below(3); faults > 0; faults--) await disturb(rig, random);
      return settle(rig, { ...renewal, flags: ['wholeTerm', 'opensPlace', 'wantsForced'] });
    };
    const isLost = ({ detail }: ParsedResponse): boolean => detail.charCodeAt(0) === 1;
    const acquire = (name: string) => settle(rig, claim(name, { name, session, ttlMs, flags: ['newStub'] }));
    await acquire('kept');
    for (const name of ['a', 'b', 'c']) {
      const { fencingToken } = await acquire(name);
      await settle(rig, { kind: 'force', slot: SLOT, name, metadata: 'test' });
      const response = await renew();
      expect([isLost(response), response.forced]).toEqual([false, expect.arrayContaining([fencingToken])]);
    }
    await rig.run(2 * ttlMs);
    (await ownerOf(rig)).killWithLease();
    startNext(rig);
    await rig.run(ttlMs);
    expect(isLost(await renew())).toBe(true);
    rig.check();
  },
);
