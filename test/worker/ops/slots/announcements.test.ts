/**
 * What a worker announces to its front when it gets or loses slots, and what it does
 * with ops that were routed before the front knew.
 */
import { beforeEach, describe, expect, it, vi } from 'vitest';
import { ShardError } from '../../../../src/storage/store.ts';
import { termKey } from '../../../../src/storage/slots/records.ts';
import {
  acquire,
  type SeenMessage,
  WorkerRig,
  type RigWorker,
  setLimits,
  SOON_MS,
  FIRST_TOKEN,
  stopWallClocks,
} from '../../rig.ts';

beforeEach(() => stopWallClocks());

function kinds(heard: readonly SeenMessage[]): string[] {
  return heard.map(({ kind }) => kind);
}

/**
 * The reply to the worker's next commit is lost. The worker can't find out the result
 * until the returned function is called.
 */
function inDoubt({ connection, term }: RigWorker): () => void {
  const commit = connection.commit.bind(connection);
  vi.spyOn(connection, 'commit').mockImplementationOnce(async (entry) => {
    await commit(entry);
    throw new ShardError('unknown', 'the reply was lost');
  });
  const txn = connection.txn.bind(connection);
  let end = (): void => undefined;
  const ended = new Promise<void>((resolve) => {
    end = resolve;
  });
  vi.spyOn(connection, 'txn').mockImplementation(async (request) => {
    if (request.compares[0]?.key === termKey(term)) await ended;
    return txn(request);
  });
  return end;
}

describe('an op', () => {
  it('that was routed before the front saw the announcement is returned, while other ops in its batch are decided', async () => {
    setLimits({ handoversOpenMax: 4 });
    const { rig, workers } = await WorkerRig.resolved('a', 'b');
    const [, b] = workers;
    const first = b.announcements[0];
    const last = b.announcements[b.announcements.length - 1];
    expect(last.announcement).toBeGreaterThan(first.announcement);
    const [early] = first.slots;
    const [late] = last.slots;
    const [stale, known] = b.send([acquire(late, 'uuid:1'), acquire(early, 'uuid:1')], last.announcement - 1);
    expect(b.bounced).toEqual([stale]);
    await rig.run(50);
    expect(b.responses.get(known)).toMatchObject({ status: 201 });
    expect(b.responses.has(stale)).toBe(false);
    // The op that was sent back had no effect.
    expect(await b.ask(acquire(late, 'uuid:2'))).toMatchObject({ status: 201, fencingToken: FIRST_TOKEN });
    rig.check();
  });

  it('for a slot that was handed over is returned', async () => {
    const { rig, workers } = await WorkerRig.resolved('a', 'b');
    const [a, b] = workers;
    const [given] = b.served;
    for (const seen of [0, a.seen - 1, a.seen]) {
      a.bounced.length = 0;
      const [id] = a.send([acquire(given, 'uuid:1')], seen);
      expect(a.bounced).toEqual([id]);
    }
    rig.check();
  });

  it('that is undecided when its slot leaves is returned after the announcement, in order of arrival', async () => {
    const { rig, workers } = await WorkerRig.resolved('a', 'b');
    const [a, b] = workers;
    const [slot, other] = a.served;
    const end = inDoubt(a);
    const [doubtful] = a.send([acquire(other, 'uuid:1')]);
    await rig.run(100);
    const ids = [1, 2, 3].map((i) => a.send([acquire(slot, `uuid:${i}`)])[0]);
    a.worker.setReachable(false);
    await rig.run(100);
    expect(a.responses.size).toBe(0);
    expect(a.bounced).toEqual([]);
    const before = rig.heard.length;
    end();
    await rig.run(SOON_MS);
    expect(a.responses.get(doubtful)).toMatchObject({ status: 201 });
    expect(a.bounced).toEqual(ids);
    const came = rig.heard.slice(before).filter(({ by }) => by === a);
    const lost = came.findIndex((said) => said.kind === 'lost' && said.slots.includes(slot));
    expect(lost).toBeGreaterThanOrEqual(0);
    expect(came.findIndex(({ kind }) => kind === 'bounced')).toBeGreaterThan(lost);
    expect(await b.ask(acquire(slot, 'uuid:1'))).toMatchObject({ status: 201, fencingToken: FIRST_TOKEN });
    rig.check();
  });
});

describe('a loss', () => {
  it('is settled by the first batch that the front sends after the announcement, even an empty one', async () => {
    setLimits({ handoversOpenMax: 4 });
    const { rig, workers } = await WorkerRig.resolved('a', 'b');
    const [a] = workers;
    const losses = a.announcements
      .filter(({ kind }) => kind === 'lost')
      .map(({ announcement }) => announcement);
    expect(losses.length).toBeGreaterThan(1);
    expect(a.said('returnsDone')).toEqual([]);
    a.send([], losses[0] - 1);
    expect(a.said('returnsDone')).toEqual([]);
    a.send([], losses[0]);
    // `returnsDone` names the last announcement that the front had received, not the
    // newest one, because later batches may still be on their way.
    expect(a.said('returnsDone').map(({ announcement }) => announcement)).toEqual([losses[0]]);
    const [given] = workers[1].served;
    const before = rig.heard.length;
    a.send([acquire(given, 'uuid:1')], losses[losses.length - 1]);
    // The op that was sent back comes before `returnsDone`.
    expect(kinds(rig.heard.slice(before))).toEqual(['bounced', 'returnsDone']);
    expect(a.said('returnsDone').map(({ announcement }) => announcement)).toEqual([
      losses[0],
      losses[losses.length - 1],
    ]);
    // `returnsDone` is sent only once.
    a.send([]);
    a.send([]);
    expect(a.said('returnsDone')).toHaveLength(2);
    rig.check();
  });

  it('of a term is announced and settled like any other', async () => {
    const { rig, workers } = await WorkerRig.resolved('a', 'b');
    const [a, b] = workers;
    a.send([]);
    const before = rig.heard.length;
    rig.store.endLease(rig.store.leaseOf(`holdfast/term/${a.term}`), 'test');
    expect(await rig.until(() => a.served.size === 0, 1_000)).toBe(true);
    const lost = a.announcements[a.announcements.length - 1];
    expect(lost.kind).toBe('lost');
    a.send([], lost.announcement - 1);
    expect(rig.heard.slice(before).filter(({ kind }) => kind === 'returnsDone')).toEqual([]);
    a.send([], lost.announcement);
    expect(a.said('returnsDone').at(-1)).toMatchObject({ announcement: lost.announcement });
    expect(await rig.until(() => a.served.size + b.served.size === 64, 2_000)).toBe(true);
    rig.check();
  });
});

describe('the map', () => {
  it("reports all living terms, and every change of a slot's owner or next owner", async () => {
    const { rig, workers } = await WorkerRig.resolved('a', 'b');
    await rig.run(SOON_MS);
    for (const worker of workers) {
      const terms = worker.said('terms').at(-1)!.terms;
      expect(new Set(terms.map(({ id }) => id))).toEqual(new Set(workers.map(({ term }) => term)));
      expect(terms.map(({ state }) => state)).toEqual(['serving', 'serving']);
      expect(new Set(terms.map(({ address }) => address))).toEqual(new Set(['a:1', 'b:1']));
      const map = new Map<number, string>();
      for (const message of worker.said('owners')) {
        for (const [i, slot] of message.slots.entries()) map.set(slot, message.terms[message.owners[i]]);
      }
      expect(map.size).toBe(64);
      for (const [slot, term] of map) expect(rig.record(slot).owner).toBe(term);
    }
    const [a, b] = workers;
    const before = rig.heard.length;
    a.worker.setReachable(false);
    await rig.run(SOON_MS);
    const said = rig.heard.slice(before).filter(({ by }) => by === b);
    expect(said.some(({ kind }) => kind === 'owners')).toBe(true);
    const terms = b.said('terms').at(-1)!.terms;
    expect(terms.find(({ process }) => process === 'a')).toMatchObject({ state: 'isolated' });
    rig.check();
  });
});
