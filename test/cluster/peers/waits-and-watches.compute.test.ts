/** Waits and watches over a link: forwards that can have interim responses. */
import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { CODES } from '../../../src/platform/errors.ts';
import { LIMITS } from '../../../src/platform/limits.ts';
import { Kind, OpFlag } from '../../../src/platform/op.ts';
import { NO_FORWARD } from '../../../src/cluster/peers/frame.ts';
import { InFlight } from '../../../src/cluster/peers/in-flight.ts';
import { Event } from '../../../src/protocol/binary/response.ts';
import { MADE, makeOp, Pair, TIMEOUT_MS, type Taken } from './rig.ts';

const UNKNOWN = CODES.outcome_unknown.wire;
const MOVING = CODES.moving.wire;
const WAIT_MS = 60_000;

/** The connection number for waits and watches in the front. Each attempt has its own id. */
const waitOf = (id: number, fields = {}) => ({ waitMs: WAIT_MS, attempt: id, connection: 3, ...fields });
const watchOf = (id: number) => ({ kind: Kind.watch, token: '', attempt: id, connection: 3 });

/** Sends a wait or watch that the owner takes. */
function waits(pair: Pair, id: number, fields: Parameters<Pair['op']>[1]): Taken {
  pair.sender.forward(pair.op(id, fields));
  pair.run();
  return pair.owner.taken[pair.owner.taken.length - 1];
}

function responses(pair: Pair, taken: Taken, status: number, code = 0): void {
  pair.owner.respond(taken.socket, [taken.id], status, code);
  pair.run();
}

const openAt = ({ owner }: Pair): number => owner.context.connections.open;

describe('a wait', () => {
  test('arrives complete, and gets interim responses and one final response', () => {
    const pair = Pair.up();
    const taken = waits(pair, 7, waitOf(7, { slot: 3, mode: 1, origin: 44, flags: OpFlag.events }));
    expect(taken.op).toMatchObject({ waitMs: WAIT_MS, attempt: 7, mode: 1, origin: 44, kind: Kind.acquire });
    expect(taken.flags).toBe(OpFlag.events | OpFlag.forwarded);
    expect([openAt(pair), pair.sender.done]).toEqual([1, []]);
    responses(pair, taken, Event.queued);
    // The owner has decided it, so newer ops of the slot don't have to wait for it.
    expect([openAt(pair), pair.sender.done]).toEqual([0, [3]]);
    responses(pair, taken, Event.queued);
    expect(pair.sender.peers.report()[0].open).toBe(1);
    responses(pair, taken, 201);
    expect(pair.sender.told.map(({ connection, id, status }) => [connection, id, status])).toEqual([
      [3, 7, Event.queued],
      [3, 7, Event.queued],
      [3, 7, 201],
    ]);
    expect([openAt(pair), pair.sender.done]).toEqual([0, [3]]);
    expect(pair.sender.peers.report()[0].open).toBe(0);
    responses(pair, taken, 201);
    expect(pair.sender.told.length).toBe(3);
  });

  test('that completes immediately is like any other forward', () => {
    const pair = Pair.up();
    responses(pair, waits(pair, 7, waitOf(7, { slot: 3 })), 201);
    expect([openAt(pair), pair.sender.done]).toEqual([0, [3]]);
    const rejected = waits(pair, 8, waitOf(8, { slot: 4 }));
    pair.owner.reject(rejected, 'moving');
    pair.run();
    const returned = waits(pair, 9, waitOf(9, { slot: 5 }));
    pair.owner.rejectNotOwner(returned);
    pair.run();
    expect(pair.sender.returned).toMatchObject([{ id: 9, connection: 3, slot: 5 }]);
    expect([openAt(pair), pair.sender.done]).toEqual([0, [3, 4]]);
    // The owner has no attached wait that its workers would need to be notified about.
    pair.cable.cut('gone');
    pair.run();
    expect(pair.owner.gone).toEqual([]);
  });

  test('is not abandoned while its waiting time lasts, and does not close the owner’s socket', () => {
    const pair = Pair.up();
    const taken = waits(pair, 7, waitOf(7));
    responses(pair, taken, Event.queued);
    const told = pair.sender.told.length;
    pair.pass(WAIT_MS);
    expect([pair.sender.told.length, pair.state]).toEqual([told, 'up']);
    pair.pass(2 * TIMEOUT_MS);
    expect(pair.sender.told.slice(told)).toMatchObject([{ id: 7, code: UNKNOWN }]);
    expect(pair.state).toBe('up');
  });

  test('that gets no response at all is abandoned like any other forward', () => {
    const pair = Pair.up();
    waits(pair, 7, waitOf(7, { slot: 3, flags: MADE, token: 'sixteen bytes ..' }));
    pair.pass(TIMEOUT_MS + 700);
    expect(pair.sender.told).toMatchObject([{ id: 7, code: UNKNOWN, token: 'sixteen bytes ..' }]);
    expect(pair.sender.done).toEqual([3]);
  });

  test('does not close its socket when storing its queue position takes long', () => {
    const pair = Pair.up();
    const { cable } = pair;
    const taken = waits(pair, 7, waitOf(7));
    pair.pass(3 * TIMEOUT_MS);
    expect([pair.state, cable.closedWith]).toEqual(['up', undefined]);
    responses(pair, taken, CODES.moving.status, MOVING);
    pair.sender.forward(pair.op(8));
    pair.pass(TIMEOUT_MS + 2_000);
    expect(cable.closedWith?.code).toBe(1011);
  });

  test('is not sent again by routing once it has a position in the queue', () => {
    const pair = Pair.up();
    const taken = waits(pair, 7, waitOf(7));
    responses(pair, taken, Event.queued);
    pair.owner.rejectNotOwner(taken);
    pair.run();
    expect(pair.sender.returned).toEqual([]);
    expect(pair.sender.logged.join()).toContain('a rejection that does not match its forward');
    expect(pair.sender.done).toEqual([0]);
  });
});

test('a watch has no timeout', () => {
  const pair = Pair.up();
  const taken = waits(pair, 7, watchOf(7));
  responses(pair, taken, Event.changed);
  pair.pass(100_000);
  responses(pair, taken, Event.changed);
  expect(pair.sender.told.map(({ status }) => status)).toEqual([Event.changed, Event.changed]);
  expect(pair.state).toBe('up');
});

describe('when a link breaks', () => {
  test('attached waits get an unknown outcome, and are done only once', () => {
    const pair = Pair.up();
    responses(pair, waits(pair, 7, waitOf(7, { slot: 1 })), Event.queued);
    responses(pair, waits(pair, 8, watchOf(8)), Event.changed);
    const told = pair.sender.told.length;
    pair.cable.cut('gone');
    expect(pair.sender.told.slice(told)).toMatchObject([
      { id: 7, status: 504, code: UNKNOWN },
      { id: 8, status: 504, code: UNKNOWN },
    ]);
    expect(pair.sender.done).toEqual([1, 0]);
    expect(pair.sender.peers.report()[0].open).toBe(0);
  });

  test('the owner’s workers are notified that the connection closed, not that the clients cancelled', () => {
    const pair = Pair.up();
    const wait = waits(pair, 7, waitOf(7, { slot: 1 }));
    responses(pair, wait, Event.queued);
    pair.cable.cut('gone');
    pair.run();
    expect(pair.owner.gone).toEqual([wait.connection]);
    expect(openAt(pair)).toBe(0);
    // This includes waits that have no response yet, and never happens twice.
    pair.pass(1_000);
    const watch = waits(pair, 8, watchOf(8));
    pair.cable.cut('gone again');
    pair.run();
    expect(pair.owner.gone).toEqual([wait.connection, watch.connection]);
    expect(openAt(pair)).toBe(0);
  });

  test('a newer link of the same process ends the waits of the older one', () => {
    const pair = Pair.up();
    responses(pair, waits(pair, 7, waitOf(7)), Event.queued);
    // The owner has not noticed that the link broke.
    const [stale] = pair.owner.sockets;
    pair.cable.holdThere = true;
    pair.sender.peers.update([]);
    pair.sender.peers.close();
    pair.sender.peers.update([{ id: 'b', address: '127.0.0.1:7420' }]);
    pair.run();
    expect(pair.state).toBe('up');
    expect(pair.owner.gone).toEqual([pair.owner.taken[0].connection]);
    expect(stale.process).toBe('');
  });
});

describe('when the slot has another owner', () => {
  test('waits get an unknown outcome after a short time for the last responses', () => {
    const pair = Pair.up();
    const first = waits(pair, 7, waitOf(7, { slot: 1 }));
    const second = waits(pair, 8, waitOf(8, { slot: 2 }));
    const third = waits(pair, 9, watchOf(9));
    for (const one of [first, second, third]) responses(pair, one, Event.queued);
    const plain = waits(pair, 10, { slot: 1 });
    const told = pair.sender.told.length;
    pair.sender.peers.endWaitsAndWatches('b', new Set([0, 1]));
    pair.sender.peers.endWaitsAndWatches('nobody', new Set([2]));
    responses(pair, first, 503, MOVING);
    pair.pass(LIMITS.termPollMs - 100);
    expect(pair.sender.told.slice(told)).toMatchObject([{ id: 7, code: MOVING }]);
    pair.pass(200);
    expect(pair.sender.told.slice(told)).toMatchObject([{ id: 7 }, { id: 9, code: UNKNOWN }]);
    // Ops that were not attached are not affected, nor are later waits.
    responses(pair, plain, 201);
    const later = waits(pair, 11, waitOf(11, { slot: 1 }));
    responses(pair, later, Event.queued);
    pair.pass(1_000);
    responses(pair, later, 201);
    responses(pair, second, 201);
    expect(pair.sender.told.slice(told + 2).map(({ id, status }) => [id, status])).toEqual([
      [10, 201],
      [11, Event.queued],
      [11, 201],
      [8, 201],
    ]);
  });
});

test('an event of a claim goes to its socket, and is not mistaken for a response', () => {
  const pair = Pair.up();
  const taken = waits(pair, 7, { origin: 44, flags: OpFlag.events, slot: 3 });
  responses(pair, taken, 201);
  const waiting = waits(pair, 8, waitOf(8));
  responses(pair, waiting, Event.queued);
  const told = pair.sender.told.length;
  for (const event of [Event.expired, Event.forced, Event.sessionEnded, Event.contended]) {
    // The id of an event is a connection, even if a forward has the same id.
    for (const origin of [44, waiting.id, 0]) pair.owner.respond(taken.socket, [origin], event);
  }
  pair.run();
  const heard = pair.sender.told.slice(told);
  expect(heard.length).toBe(12);
  for (const { id } of heard) expect(id).toBe(NO_FORWARD);
  expect(new Set(heard.map(({ connection }) => connection))).toEqual(new Set([44, waiting.id, 0]));
  expect([openAt(pair), pair.sender.done]).toEqual([0, [3, 0]]);
  responses(pair, waiting, 201);
  expect(pair.sender.told.at(-1)).toMatchObject({ connection: 3, id: 8, status: 201 });
});

test('attached waits don’t count towards the limit of forwards in flight', () => {
  const inFlight = new InFlight();
  const wait = makeOp({ waitMs: 5, attempt: 1 });
  for (let i = 0; i < 2 * LIMITS.standingMax; i++) inFlight.attach(inFlight.find(inFlight.add(wait)));
  expect([inFlight.isFullFor(Kind.acquire), inFlight.isFullOfWaits, inFlight.attachedCount]).toEqual([
    false,
    true,
    2 * LIMITS.standingMax,
  ]);
  for (let i = 0; i < LIMITS.peerRequestsMax; i++)
    expect(inFlight.find(inFlight.add(makeOp()))).toBeGreaterThan(0);
  expect(inFlight.isFullFor(Kind.acquire)).toBe(true);
});

test('each forward gets one final response and is done once, whatever happens', async () => {
  const step = fc.tuple(fc.nat(9), fc.nat(20));
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 80, size: 'max' }), (steps) => {
      const pair = Pair.up();
      let ids = 0;
      const asked: number[] = [];
      const open: Taken[] = [];
      const accepted = new Set<Taken>();
      const pick = (random: number): Taken | undefined => {
        const fresh = pair.owner.taken.filter((one) => one.kind !== Kind.cancel && !accepted.has(one));
        for (const one of fresh) {
          accepted.add(one);
          open.push(one);
        }
        return open[random % Math.max(1, open.length)];
      };
      for (const [what, random] of steps) {
        const id = ++ids;
        if (what <= 2) {
          const fields = [waitOf(id), watchOf(id), { connection: 3 }][what];
          if (pair.sender.forward(pair.op(id, { ...fields, slot: random % 4 })) === 'taken') asked.push(id);
        } else if (what === 3) pair.run();
        else if (what === 4 && random === 0) pair.cable.cut('gone');
        else if (what === 5) pair.sender.peers.endWaitsAndWatches('b', new Set([random % 4]));
        else if (what === 6) pair.pass(100 * (random % 5));
        else if (what === 7 && random < 2) pair.pass(2_000 + TIMEOUT_MS * random);
        else {
          const taken = pick(random);
          if (taken === undefined) continue;
          const isFinal = what === 9 || !taken.op.isWaitOrWatch;
          if (isFinal) open.splice(open.indexOf(taken), 1);
          pair.owner.respond(taken.socket, [taken.id], isFinal ? 200 : Event.changed);
        }
      }
      pair.run();
      pair.sender.peers.close();
      const finals = pair.sender.told.filter(({ status }) => status >= 200).map(({ id }) => id);
      const back = pair.sender.returned.map(({ id }) => id);
      expect([...finals, ...back].sort((a, b) => a - b)).toEqual(asked);
      expect(pair.sender.done.length).toBe(finals.length);
    }),
    { numRuns: 300 },
  );
});
