/**
 * Watches send the state at once, and then changes, once per round, but never
 * anything that is not committed.
 */
import { describe, expect, it } from 'vitest';
import { LIMITS } from '../../../src/platform/limits.ts';
import { RESERVE_WATCHES } from '../../../src/worker/ops/responses/watches.ts';
import { WorkerRig, setLimits, SOON_MS } from '../rig.ts';
import { alone, claim, holdUp, loseNext, PEER, release, SLOT, wait, watch } from '../attached-clients-rig.ts';

const NOBODY = 0xffff_ffff;

describe('a watch', () => {
  it('is accepted again while memory is full, and new ones only up to a reserve', async () => {
    const { rig, a } = await alone();
    const acceptedOf = async (length: number, connection: number): Promise<number> => {
      const ids = a.send(Array.from({ length }, () => watch({ connection })));
      await rig.run(20);
      return ids.filter((id) => !a.responses.has(id)).length;
    };
    const before = RESERVE_WATCHES + 100;
    expect(await acceptedOf(before, PEER)).toBe(before);
    a.worker.host.memorySpace.watermark.update(1, '');
    a.worker.disconnected(PEER);
    await rig.run(20);
    expect(await acceptedOf(before, PEER + 1)).toBe(before);
    expect(await acceptedOf(RESERVE_WATCHES, PEER + 2)).toBe(RESERVE_WATCHES - 1);
    expect(await a.ask(watch())).toMatchObject({ code: 'overloaded' });
  });

  it('gets the state at once, and every later state', async () => {
    const { rig, a } = await alone();
    const [id] = a.send([watch()]);
    await rig.run(20);
    expect(a.events).toMatchObject([{ id, status: 101, sections: ['state'], places: [], queueLength: 0 }]);
    await a.ask(claim('first', { metadata: '{"a":1}' }));
    a.send([wait('second')]);
    await rig.run(20);
    await a.ask(release('first'));
    await a.ask(claim('other', { name: 'other lock' }));
    await a.ask(release('second'));
    await rig.run(20);
    const changes = a.events.filter((said) => said.id === id).slice(1);
    expect(changes.map(({ places, queueLength }) => [places.map(({ owner }) => owner), queueLength])).toEqual(
      [
        [['first'], 0],
        [['first'], 1],
        [['second'], 0],
        [[], 0],
      ],
    );
    expect(changes[0].places[0].expiresInMs).toBeGreaterThan(29_900);
    const revisions = a.events.filter((said) => said.id === id).map(({ revision }) => revision);
    expect(revisions).toEqual([...new Set(revisions)].sort((x, y) => x - y));
    expect(a.responses.has(id)).toBe(false);
    rig.checkRun();
  });

  it('gets one state for many changes in a round, and only after the commit', async () => {
    const { rig, a } = await alone();
    const ids = a.send([watch(), watch({ connection: 2 })]);
    await rig.run(20);
    a.events.length = 0;
    const go = holdUp(a);
    a.send([claim('first'), wait('second')]);
    a.send([wait('third'), release('first')]);
    await rig.run(200);
    expect(a.events).toEqual([]);
    go();
    await rig.run(20);
    const told = a.events.filter(({ status }) => status === 101);
    expect(told.filter(({ id }) => id === ids[0]).map(({ places }) => places[0].owner)).toEqual([
      'first',
      'second',
    ]);
    expect(told.filter(({ id }) => id === ids[1]).map(({ connection }) => connection)).toEqual([2, 2]);
    rig.checkRun();
  });

  it('ends only by its cancel, which gets a separate response', async () => {
    const { rig, a } = await alone();
    const op = watch();
    const [id] = a.send([op]);
    await rig.run(20);
    expect(await a.ask({ ...op, kind: 'cancel', attempt: 9_999_999 })).toMatchObject({ code: 'not_held' });
    expect(await a.ask({ ...op, kind: 'cancel' })).toMatchObject({ status: 200 });
    expect(a.responses.get(id)).toMatchObject({ status: 409, code: 'cancelled' });
    const before = a.events.length;
    await a.ask(claim('first'));
    await rig.run(20);
    expect(a.events).toHaveLength(before);
    rig.checkRun();
  });

  it('of a disconnected client is removed', async () => {
    const { rig, a } = await alone();
    a.send([watch({ connection: 9 })]);
    await rig.run(20);
    a.worker.disconnected(9);
    const before = a.events.length;
    await a.ask(claim('first'));
    await rig.run(20);
    expect(a.events).toHaveLength(before);
    rig.checkRun();
  });

  it('gets `moving` with the round that hands its slot over, and never an uncommitted state', async () => {
    const { rig, workers } = await WorkerRig.resolved('a', 'b');
    const [a, b] = workers;
    const [slot] = a.served;
    const [id] = a.send([watch({ slot })]);
    await rig.run(20);
    loseNext(rig, a);
    a.send([claim('first', { slot })]);
    await rig.run(50);
    expect(a.responses.get(id)).toMatchObject({ code: 'moving' });
    expect(a.events.filter((said) => said.id === id)).toHaveLength(1);
    expect(await rig.until(() => a.served.has(slot) || b.served.has(slot), 3_000)).toBe(true);
    await rig.run(LIMITS.rebalanceDelayMs + 2_000);
    const owner = a.served.has(slot) ? a : b;
    const successor = owner === a ? b : a;
    const [second] = owner.send([watch({ slot })]);
    await owner.ask(claim('third', { slot }));
    const { revision } = owner.events.filter((said) => said.id === second).at(-1)!;
    owner.worker.setReachable(false);
    expect(await rig.until(() => successor.served.has(slot), SOON_MS)).toBe(true);
    expect(owner.responses.get(second)).toMatchObject({ code: 'moving' });
    const [third] = successor.send([watch({ slot, flags: ['resumed'] })]);
    await rig.run(20);
    const first = successor.events.find((said) => said.id === third)!;
    expect(first).toMatchObject({ places: [{ owner: 'third' }] });
    expect(first.revision).toBeGreaterThanOrEqual(revision);
    rig.checkRun();
  });

  it('by many clients is updated in steps, and each gets the latest state', async () => {
    const { rig, a } = await alone();
    setLimits({ roundWatchBytesMax: 500 });
    const ids = Array.from({ length: 100 }, (_, i) => a.send([watch({ connection: i + 10 })])[0]);
    await rig.run(100);
    for (const id of ids) expect(a.events.filter((said) => said.id === id)).toHaveLength(1);
    await a.ask(claim('first'));
    await a.ask(release('first'));
    await a.ask(claim('second'));
    await rig.run(100);
    for (const id of ids) {
      expect(a.events.filter((said) => said.id === id).at(-1)).toMatchObject({
        places: [{ owner: 'second' }],
      });
    }
    rig.checkRun();
  });
});

describe('a holder that subscribed to events', () => {
  const OPEN = { flags: ['events'], origin: 12, connection: 12 } as const;

  it('is notified when its claim expires', async () => {
    const { rig, a } = await alone();
    await a.ask(claim('first', { ttlMs: 1_000, ...OPEN }));
    await rig.run(1_200);
    expect(a.events).toMatchObject([{ id: NOBODY, connection: 12, status: 102, detail: 'lock' }]);
    expect(a.events[0].token.startsWith('first')).toBe(true);
    rig.checkRun();
  });

  it('is notified of a waiter and of a forced release, through the process that it is connected to', async () => {
    const { rig, a } = await alone();
    const forwarded = { flags: ['events', 'forwarded'], origin: 12, connection: PEER } as const;
    await a.ask(claim('first', forwarded));
    a.send([wait('second')]);
    await rig.run(20);
    const contended = a.events.filter(({ status }) => status === 105);
    expect(contended).toMatchObject([{ id: 12, connection: PEER, detail: 'lock', token: '' }]);
    const forced = await a.ask({ kind: 'force', slot: SLOT, name: 'lock', metadata: 'stuck' });
    expect(forced).toMatchObject({ status: 200, sections: ['queue'], queueLength: 1 });
    const lost = a.events.filter(({ status }) => status === 103);
    expect(lost).toMatchObject([{ id: 12, connection: PEER, detail: 'lock' }]);
    rig.checkRun();
  });

  it('is not notified of a loss that is not committed', async () => {
    const { rig, a } = await alone();
    await a.ask(claim('first', OPEN));
    loseNext(rig, a);
    a.send([{ kind: 'force', slot: SLOT, name: 'lock' }]);
    await rig.run(2_000);
    expect(a.events).toEqual([]);
    expect(await a.ask(claim('first'))).toMatchObject({ status: 200 });
    rig.checkRun();
  });

  it("gets the lock's name without its namespace", async () => {
    const { rig, a } = await alone();
    const name = 'team\0lock';
    await a.ask(claim('first', { ...OPEN, name }));
    await a.ask({ kind: 'force', slot: SLOT, name });
    expect(a.events).toMatchObject([{ status: 103, detail: 'lock' }]);
    rig.checkRun();
  });
});
