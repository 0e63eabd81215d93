/**
 * Evictions between workers in virtual time. The test plays the fronts, which report the suspects. The
 * rig renews the lease of a frozen worker, so only an eviction can end its term.
 */
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { LIMITS } from '../../../../src/platform/limits.ts';
import type { EvictionCause } from '../../../../src/platform/metrics/counters.ts';
import { Random } from '../../../../harness/random.ts';
import { usageKey } from '../../../../src/storage/slots/records.ts';
import { ShardError } from '../../../../src/storage/store.ts';
import { acquire, type RigWorker, setLimits, SLOTS, SOON_MS, WorkerRig } from '../../rig.ts';

const REBALANCED_MS = LIMITS.rebalanceDelayMs + 1_000 + SOON_MS;
const DECIDED_MS = LIMITS.silentGraceMs + SOON_MS;

function suspect(voter: RigWorker, { name }: RigWorker, cause: EvictionCause): void {
  voter.worker.setSuspects(new Map([[name, cause]]));
}

function trustAll(...voters: readonly RigWorker[]): void {
  for (const { worker } of voters) worker.setSuspects(new Map());
}

function logged(worker: RigWorker, message: string): Readonly<Record<string, unknown>>[] {
  return worker.said('log').flatMap((line) => (line.message === message ? [line.fields] : []));
}

function votes({ store }: WorkerRig): string[] {
  return store.range('holdfast/slot-vote/', 'holdfast/slot-vote0', 100, true).entries.map(({ key }) => key);
}

async function three(): Promise<{ rig: WorkerRig; a: RigWorker; b: RigWorker; c: RigWorker }> {
  const { rig, workers } = await WorkerRig.resolved('a', 'b', 'c');
  const [a, b, c] = workers;
  return { rig, a, b, c };
}

describe('a process that has left its address', () => {
  it('is evicted by one vote, and its locks are served again before the next poll', async () => {
    const { rig, a, b, c } = await three();
    const [slot] = a.served;
    const { fencingToken } = await a.ask(acquire(slot, 'holder'));
    const { term } = a;
    rig.store.txn({ compares: [], changes: [{ put: usageKey('a', 0), value: new Uint8Array(0) }] }, 'test');
    setLimits({ termPollMs: 10_000 });
    await rig.run(1_000);
    a.kill();
    suspect(b, a, 'connection_refused');
    const isServed = (): boolean => b.served.size + c.served.size === SLOTS;
    expect(await rig.until(isServed, LIMITS.goneGraceMs + 100)).toBe(true);
    const successor = b.served.has(slot) ? b : c;
    const state = await successor.ask({ kind: 'get', slot, name: `lock ${slot}` });
    expect(state.places).toMatchObject([{ fencingToken }]);
    expect(logged(b, 'evicted a process')).toMatchObject([
      { process: 'a', address: 'a:1', cause: 'connection_refused', terms: [term] },
    ]);
    expect([b.counters.evictions(0, 'connection_refused'), b.counters.evictions(0, 'silent')]).toEqual([
      1, 0,
    ]);
    expect(rig.store.get(usageKey('a', 0))).toBeUndefined();
    expect(votes(rig)).toEqual([]);
    rig.check();
  });

  it('is evicted although its last commit arrives after the first vote', async () => {
    const { rig, a, b } = await three();
    const [slot] = a.served;
    a.connection.faults = { ...a.connection.faults, delayMs: 20 };
    a.send([acquire(slot, 'holder')]);
    a.kill();
    suspect(b, a, 'connection_refused');
    expect(await rig.until(() => a.term === '', DECIDED_MS)).toBe(true);
    const keys = rig.store.log.flatMap(({ changes }) => changes.filter(({ value }) => value !== undefined));
    expect(keys.filter(({ key }) => key.includes('slot-vote'))).toHaveLength(2);
  });

  it('is evicted by its own restart, which has no term yet when it finds the suspect', async () => {
    const { rig, workers } = await WorkerRig.resolved('old');
    workers[0].kill();
    const restarted = rig.start('new');
    suspect(restarted, workers[0], 'restarted');
    expect(await rig.until(() => restarted.served.size === SLOTS, SOON_MS)).toBe(true);
    rig.check();
  });

  it('needs a majority and more time if it is stopping, because it closes its port on purpose', async () => {
    const { rig, a, b, c } = await three();
    a.worker.shards[0].setState('leaving');
    await rig.until(() => rig.terms().get(a.term)?.state === 'leaving', SOON_MS, 0.1);
    rig.scheduler.pause(a.domain);
    suspect(b, a, 'connection_refused');
    await rig.run(LIMITS.suspectSilenceMs + DECIDED_MS);
    expect(a.term).not.toBe('');
    suspect(c, a, 'connection_refused');
    expect(await rig.until(() => a.term === '', SOON_MS)).toBe(true);
  });

  it('is evicted after an error of the store, which is logged once and counted', async () => {
    const { rig, a, b } = await three();
    a.kill();
    const error = new ShardError('rejected', 'no leader');
    vi.spyOn(b.connection, 'grantLease').mockRejectedValueOnce(error).mockRejectedValueOnce(error);
    suspect(b, a, 'connection_refused');
    expect(await rig.until(() => a.term === '', 1_500)).toBe(true);
    const warnings = b
      .said('log')
      .filter(({ level, fields }) => level === 'warn' && fields.error === 'no leader');
    expect([warnings.length, b.counters.evictionErrors(0)]).toEqual([1, 2]);
  });
});

describe('a frozen process', () => {
  it('is evicted only by a majority of the others, and then serves nothing from its memory', async () => {
    const { rig, a, b, c } = await three();
    const [slot] = a.served;
    await a.ask(acquire(slot, 'holder'));
    rig.scheduler.pause(a.domain);
    suspect(b, a, 'silent');
    await rig.run(2 * DECIDED_MS);
    expect(a.term).not.toBe('');
    suspect(c, a, 'silent');
    expect(await rig.until(() => b.served.size + c.served.size === SLOTS, SOON_MS)).toBe(true);
    rig.scheduler.resume(a.domain);
    const [id] = a.send([{ kind: 'renew', slot, name: `lock ${slot}`, token: 'holder' }]);
    await rig.run(REBALANCED_MS);
    // The outcome is unknown if a read shows the end of the term before the renewal's round trip does.
    expect(a.responses.get(id)?.status ?? 503).toBeOneOf([503, 504]);
    expect(logged(a, 'this process was evicted')).toMatchObject([
      { by: 'b:1', cause: 'silent', probationMs: 0 },
    ]);
    expect(a.served.size).toBeGreaterThan(0);
    rig.check();
  });

  it('is not evicted with a vote from before its last write', async () => {
    const { rig, a, b, c } = await three();
    suspect(c, a, 'silent');
    await rig.run(20);
    rig.scheduler.pause(c.domain);
    rig.scheduler.pause(a.domain);
    suspect(b, a, 'silent');
    await rig.run(2 * DECIDED_MS);
    expect(votes(rig)).toHaveLength(2);
    expect(a.term).not.toBe('');
  });

  it('is not evicted once the suspicion has ended', async () => {
    const { rig, a, b, c } = await three();
    rig.scheduler.pause(a.domain);
    for (const voter of [b, c]) suspect(voter, a, 'silent');
    await rig.run(LIMITS.silentGraceMs / 2);
    trustAll(b, c);
    await rig.run(2 * DECIDED_MS);
    expect([a.term === '', votes(rig)]).toEqual([false, []]);
  });

  it('is not evicted if it writes between the last read and the eviction', async () => {
    const { rig, a, b } = await three();
    const { term } = a;
    rig.scheduler.pause(a.domain);
    const txn = b.connection.txn.bind(b.connection);
    vi.spyOn(b.connection, 'txn').mockImplementation(async (request) => {
      if (request.compares.length > 0 && request.changes.length > 1) {
        rig.scheduler.resume(a.domain);
        await new Promise<void>((resolve) => rig.scheduler.after(50, 'a slow eviction', resolve));
      }
      return txn(request);
    });
    suspect(b, a, 'connection_refused');
    await rig.run(2 * DECIDED_MS);
    expect(a.term).toBe(term);
  });

  it('gets no slots for longer and longer if it is evicted again and again', async () => {
    const { rig, a, b, c } = await three();
    const slotlessMs: number[] = [];
    for (let round = 0; round < 3; round++) {
      rig.scheduler.pause(a.domain);
      for (const voter of [b, c]) suspect(voter, a, 'silent');
      await rig.run(DECIDED_MS);
      trustAll(b, c);
      rig.scheduler.resume(a.domain);
      const from = rig.now;
      await rig.run(SOON_MS);
      expect(await rig.until(() => a.served.size > 0, 60_000, 50)).toBe(true);
      slotlessMs.push(rig.now - from);
      await rig.run(SOON_MS);
    }
    const probations = slotlessMs.map((ms) => Math.floor((ms - LIMITS.rebalanceDelayMs) / 1_000) * 1_000);
    expect(probations).toEqual([0, LIMITS.probationMsMin, 2 * LIMITS.probationMsMin]);
    rig.check();
  });
});

describe('an unresponsive process', () => {
  it('is evicted once by a majority although it commits, and takes no slots if it has yielded', async () => {
    const { rig, a, b, c } = await three();
    const { term } = a;
    suspect(b, a, 'unresponsive');
    await rig.run(DECIDED_MS);
    expect([a.term, a.said('accused')]).toMatchObject([term, [{ voter: 'b' }]]);
    suspect(c, a, 'unresponsive');
    a.worker.setReachable(false);
    const states = new Set<string | undefined>();
    for (let ms = 0; ms < DECIDED_MS; ms += 0.5, await rig.run(0.5))
      if (a.term !== term && a.term !== '') states.add(rig.terms().get(a.term)?.state);
    expect([...states]).toEqual(['isolated']);
    expect([b, c].flatMap((voter) => logged(voter, 'evicted a process'))).toMatchObject([
      { cause: 'unresponsive' },
    ]);
    rig.check();
  });
});

describe('a wrong suspicion', () => {
  it.each(['silent', 'connection_refused'] as const)(
    '(%s) is rebutted, and not pursued again',
    async (cause) => {
      const { rig, a, b, c } = await three();
      const { term } = a;
      for (const voter of [b, c]) suspect(voter, a, cause);
      await rig.run(2 * DECIDED_MS);
      expect(logged(b, 'a suspected process still writes, so it is not evicted')).toMatchObject([
        { process: 'a' },
      ]);
      rig.scheduler.pause(a.domain);
      for (const voter of [b, c]) suspect(voter, a, cause);
      await rig.run(2 * DECIDED_MS);
      expect([a.term, votes(rig)]).toEqual([term, []]);
      rig.check();
    },
  );

  it.each([
    ['from its start', 0, 0],
    ['since its term began', REBALANCED_MS, 1],
  ])(
    'over a flapping link spares a process that is far from the store %s',
    async (_, farAfterMs, evictions) => {
      // The model delays a few messages up to twentyfold, which at this distance is an outage.
      const delay = vi.spyOn(Random.prototype, 'delay').mockImplementation((typicalMs) => typicalMs);
      onTestFinished(() => delay.mockRestore());
      const rig = await WorkerRig.begin();
      const [near, far] = [rig.start('near'), rig.start('far')];
      await rig.run(farAfterMs);
      far.connection.faults = { ...far.connection.faults, delayMs: 80 };
      for (let flap = 0; flap < 5; flap++) {
        await rig.run(REBALANCED_MS);
        suspect(near, far, 'connection_refused');
        await rig.run(3_000);
        trustAll(near);
      }
      expect(logged(near, 'evicted a process')).toHaveLength(evictions);
    },
  );

  it('evicts a process whose rebuttals are slow for any other reason only once', async () => {
    const { rig, a, b, c } = await three();
    for (const voter of [b, c, b]) {
      rig.scheduler.pause(a.domain);
      suspect(voter, a, 'connection_refused');
      await rig.run(SOON_MS);
      rig.scheduler.resume(a.domain);
      await rig.run(REBALANCED_MS);
      trustAll(voter);
    }
    expect(logged(a, 'this process was evicted')).toHaveLength(1);
  });

  it('between two processes that rebut nothing evicts only one of them', async () => {
    for (let seed = 1; seed <= 8; seed++) {
      const rig = await WorkerRig.begin(seed);
      const both = [rig.start('a'), rig.start('b')];
      await rig.run(REBALANCED_MS);
      for (const { worker } of both) vi.spyOn(worker.shards[0], 'commitTermRecord').mockReturnValue();
      suspect(both[0], both[1], 'silent');
      suspect(both[1], both[0], 'silent');
      await rig.run(LIMITS.evictionMsMax + REBALANCED_MS);
      expect(
        both.flatMap((worker) => logged(worker, 'evicted a process')),
        `seed ${seed}`,
      ).toHaveLength(1);
      expect(both.map(({ served }) => served.size > 0)).toEqual([true, true]);
      rig.check();
    }
  });

  it('leaves the bound on cached reads intact, although the old owner runs beside the new one', async () => {
    const { rig, a, b, c } = await three();
    const [slot] = a.served;
    const lock = { slot, name: `lock ${slot}` };
    await a.ask(acquire(slot, 'holder'));
    // The old owner neither rebuts the vote nor learns of its eviction.
    a.connection.partitioned = true;
    suspect(b, a, 'connection_refused');
    await rig.until(() => b.served.has(slot) || c.served.has(slot), SOON_MS);
    const released = await (b.served.has(slot) ? b : c).ask({ kind: 'release', ...lock, token: 'holder' });
    expect(released.status).toBe(204);
    const releasedAt = rig.now;
    const staleForMs: number[] = [];
    for (; rig.now < releasedAt + 2_000; await rig.run(10)) {
      const [id] = a.send([{ kind: 'get', ...lock, flags: ['cached'] }]);
      if (a.responses.get(id)?.status === 200) staleForMs.push(rig.now - releasedAt);
    }
    expect(staleForMs.length).toBeGreaterThan(0);
    expect(Math.max(...staleForMs)).toBeLessThan(LIMITS.cachedAgeMsMax);
  });
});
