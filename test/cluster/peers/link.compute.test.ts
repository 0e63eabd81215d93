import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { CODES } from '../../../src/platform/errors.ts';
import { LIMITS } from '../../../src/platform/limits.ts';
import { Kind, OpFlag } from '../../../src/platform/op.ts';
import { SteppedClock } from '../../api/rig/stepped-clock.ts';
import { KEY, MADE, OTHER_TERM, Owner, Pair, SILENCE_MS, TERM, TIMEOUT_MS } from './rig.ts';

const UNKNOWN = CODES.outcome_unknown.wire;
const UNAVAILABLE = CODES.shard_unavailable.wire;

const keysOf = (list: readonly { key: string }[]): string[] => list.map(({ key }) => key);

describe('a forward and its response', () => {
  test('the forward arrives with all its fields, and the response goes to the requesting connection', () => {
    const pair = Pair.up();
    const { sender, owner } = pair;
    expect([pair.state, sender.up]).toEqual(['up', ['b']]);
    const receivedAt = sender.clock.now() - 40.5;
    expect(sender.forward(pair.op(7, { slot: 3, connection: 11, receivedAt, flags: OpFlag.full }))).toBe(
      'taken',
    );
    sender.forward(pair.op(7, { slot: 4, connection: 12, kind: Kind.get, token: '' }), 'b', OTHER_TERM);
    expect(owner.taken).toEqual([]);
    pair.run();
    const now = owner.clock.now();
    expect(owner.taken).toMatchObject([
      {
        term: TERM,
        slot: 3,
        key: 'k7',
        kind: Kind.acquire,
        flags: OpFlag.full | OpFlag.forwarded,
        receivedAt: now - 40,
      },
      { term: OTHER_TERM, slot: 4, key: 'k7', kind: Kind.get, flags: OpFlag.forwarded, receivedAt: now },
    ]);
    expect(owner.context.connections.open).toBe(2);
    const [one, two] = owner.taken;
    owner.respond(one.socket, [two.id, one.id]);
    pair.run();
    expect(sender.told).toMatchObject([
      { connection: 12, id: 7, status: 201 },
      { connection: 11, id: 7, status: 201 },
    ]);
    expect(sender.done).toEqual([4, 3]);
    expect(owner.context.connections.open).toBe(0);
    expect(sender.peers.report()[0].open).toBe(0);
  });

  test('the forwards of one turn make one frame; a large frame is sent at once', () => {
    const pair = Pair.up();
    const before = pair.cable.sent.length;
    for (let id = 0; id < 50; id++) pair.sender.forward(pair.op(id));
    expect(pair.cable.sent.length).toBe(before);
    pair.run();
    expect(pair.cable.sent.length).toBe(before + 1);
    for (let id = 0; id < 4_000; id++) pair.sender.forward(pair.op(id, { key: 'x'.repeat(200) }));
    expect(pair.cable.sent.length).toBeGreaterThan(before + 3);
    pair.run();
    expect(pair.owner.taken.length).toBe(4_050);
  });

  test('responses are grouped by connection, in their order', () => {
    const pair = Pair.up();
    for (let id = 0; id < 9; id++) pair.sender.forward(pair.op(id, { connection: 1 + (id % 3) }));
    pair.run();
    pair.owner.respond(
      pair.owner.taken[0].socket,
      pair.owner.taken.map(({ id }) => id),
    );
    pair.run();
    expect(pair.sender.told.map(({ connection, id, together }) => [connection, id, together])).toEqual(
      [1, 2, 3].flatMap((connection) => [0, 3, 6].map((id) => [connection, connection - 1 + id, 3])),
    );
  });

  test('a rejection other than not_owner is passed on as the response', () => {
    const pair = Pair.up();
    pair.sender.forward(pair.op(5));
    pair.run();
    pair.owner.reject(pair.owner.taken[0], 'moving');
    pair.run();
    expect(pair.sender.told).toMatchObject([{ id: 5, code: CODES.moving.wire }]);
    expect(pair.sender.done).toEqual([0]);
  });

  test('abandon affects only the forwards for the given slots', () => {
    const pair = Pair.up();
    pair.sender.forward(pair.op(5, { kind: Kind.list, token: '', ttlMs: 100 }));
    pair.run();
    pair.owner.respond(pair.owner.taken[0].socket, [pair.owner.taken[0].id], 200);
    pair.run();
    expect(pair.sender.told).toMatchObject([{ id: 5, status: 200 }]);
    expect(pair.sender.done).toEqual([]);
  });
});

test('abandon gives up the forwards for the given slots only', () => {
  const pair = Pair.up();
  const { sender, owner } = pair;
  sender.forward(pair.op(1, { slot: 1 }));
  sender.forward(pair.op(2, { slot: 2 }));
  sender.forward(pair.op(3, { slot: 3, kind: Kind.get, token: '' }));
  sender.forward(pair.op(4, { slot: 3, kind: Kind.list, token: '' }));
  sender.peers.abandon('nobody', new Set([1, 2, 3]));
  expect(sender.told).toEqual([]);
  sender.peers.abandon('b', new Set([1, 3]));
  expect(sender.told).toMatchObject([
    { id: 1, status: 504, code: UNKNOWN },
    { id: 3, status: 503, code: UNAVAILABLE },
  ]);
  expect(sender.done).toEqual([1, 3]);
  pair.run();
  for (const { socket, id } of owner.taken) owner.respond(socket, [id], 200);
  pair.run();
  expect(sender.told.slice(2)).toMatchObject([
    { id: 2, status: 200 },
    { id: 4, status: 200 },
  ]);
  expect(sender.done).toEqual([1, 3, 2]);
});

describe('a link that breaks', () => {
  test('sent forwards get an unknown outcome, unsent ones go back to routing, and the link connects again', () => {
    const pair = Pair.up();
    const { sender } = pair;
    sender.forward(pair.op(1, { slot: 1 }));
    sender.forward(pair.op(2, { slot: 2, kind: Kind.get, token: '' }));
    sender.forward(pair.op(3, { slot: 3, flags: MADE, token: 'sixteen bytes ..' }));
    pair.run();
    sender.forward(pair.op(4, { slot: 4, connection: 9 }));
    pair.cable.cut('gone');
    expect(sender.told).toMatchObject([
      { id: 1, status: 504, code: UNKNOWN, token: '', together: 3 },
      { id: 2, status: 503, code: UNAVAILABLE },
      { id: 3, status: 504, code: UNKNOWN, token: 'sixteen bytes ..' },
    ]);
    expect(sender.returned).toMatchObject([{ id: 4, connection: 9, slot: 4 }]);
    expect(sender.done).toEqual([1, 2, 3]);
    expect(sender.counted).toEqual(['outcome_unknown', 'shard_unavailable', 'outcome_unknown']);
    expect([pair.state, sender.forward(pair.op(5))]).toEqual(['waiting', 'noLink']);
    pair.pass(LIMITS.peerConnectMs);
    expect([pair.state, sender.up]).toEqual(['up', ['b', 'b']]);
    sender.forward(pair.op(6));
    pair.run();
    expect(keysOf(pair.owner.taken)).toContain('k6');
    expect(keysOf(pair.owner.taken)).not.toContain('k4');
  });

  test('no forward is sent twice, whenever the link breaks', async () => {
    await fc.assert(
      fc.property(
        fc.array(fc.constantFrom('send', 'send', 'turn', 'there', 'back', 'cut', 'pass'), {
          minLength: 20,
          maxLength: 80,
        }),
        (steps) => {
          const pair = Pair.up();
          const { sender, owner } = pair;
          let sent = 0;
          for (const step of steps) {
            if (step === 'send' && sender.forward(pair.op(sent)) === 'taken') sent++;
            else if (step === 'turn') sender.turn.end();
            else if (step === 'there') pair.cable.there.splice(0, 1)[0]?.arrive();
            else if (step === 'back') pair.cable.back.splice(0, 1)[0]?.arrive();
            else if (step === 'cut') pair.cable.cut('cut');
            else if (step === 'pass') pair.pass(100);
          }
          pair.run();
          const taken = keysOf(owner.taken);
          expect(new Set(taken).size).toBe(taken.length);
          for (const { key } of sender.returned) expect(taken).not.toContain(key);
          const settled = sender.told.length + sender.returned.length;
          expect(settled + sender.peers.report()[0].open).toBe(sent);
        },
      ),
      { numRuns: 300 },
    );
  });

  test('the delay between attempts to connect grows, and varies', () => {
    const pair = Pair.up();
    pair.network.owners.clear();
    pair.cable.cut('gone');
    const attempts = (): number => pair.network.cables.length;
    const before = attempts();
    pair.pass(10_000);
    expect(attempts() - before).toBeLessThan(20);
    expect(attempts() - before).toBeGreaterThan(8);
    expect(pair.sender.logged).toEqual([
      'not connected to a peer: gone',
      'not connected to a peer: connect ECONNREFUSED',
    ]);
  });

  test('the link closes when the peer is silent, but not for single requests without a response', () => {
    const pair = Pair.up();
    pair.sender.forward(pair.op(1));
    pair.pass(SILENCE_MS * 2);
    expect([pair.state, pair.sender.told.length]).toEqual(['up', 0]);
    pair.network.dead = true;
    pair.pass(SILENCE_MS + 200);
    expect(pair.state).not.toBe('up');
    expect(pair.sender.told).toMatchObject([{ id: 1, code: UNKNOWN }]);
    expect(pair.sender.logged).toEqual(['not connected to a peer: no message for too long']);
  });

  test('requests for a worker that hangs are abandoned when their time is over', () => {
    const pair = Pair.up();
    pair.sender.forward(pair.op(1));
    pair.pass(1_000);
    pair.sender.forward(pair.op(2));
    pair.pass(TIMEOUT_MS - 1_000);
    expect(pair.sender.told).toEqual([]);
    // The owner gets a short grace period to respond first.
    pair.pass(600);
    expect(pair.sender.told).toMatchObject([{ id: 1, code: UNKNOWN }]);
    expect(pair.sender.done).toEqual([0]);
  });

  test('a response to a forward that was abandoned is ignored', () => {
    const pair = Pair.up();
    pair.sender.forward(pair.op(1));
    pair.pass(TIMEOUT_MS + 600);
    const [late] = pair.owner.taken;
    pair.sender.told.length = 0;
    // Uses the index of the forward that was abandoned.
    pair.sender.forward(pair.op(2));
    pair.run();
    pair.owner.respond(late.socket, [late.id]);
    pair.run();
    expect(pair.sender.told).toEqual([]);
    pair.owner.respond(late.socket, [pair.owner.taken[1].id]);
    pair.run();
    expect(pair.sender.told).toMatchObject([{ id: 2 }]);
  });

  test('malformed responses break it', () => {
    const pair = Pair.up();
    pair.sender.forward(pair.op(1));
    pair.run();
    const socket = pair.owner.taken[0].socket;
    pair.owner.respond(socket, [pair.owner.taken[0].id]);
    const [message] = pair.cable.back;
    expect(message).toBeDefined();
    pair.cable.back.length = 0;
    // Sends a response that is cut off.
    pair.owner.context.connections.open++;
    const writer = (socket as unknown as { writer: { send(bytes: Uint8Array, binary: boolean): void } })
      .writer;
    writer.send(Uint8Array.of(12, 0, 0, 0, 1, 0), true);
    pair.run();
    expect(pair.sender.logged).toEqual(['not connected to a peer: malformed responses']);
  });

  test('forwards that stayed in the open frame while this process was paused are abandoned, and arrive too late to have an effect', () => {
    const pair = Pair.up();
    const { sender, owner } = pair;
    sender.forward(pair.op(1));
    sender.clock.stall(TIMEOUT_MS + 600);
    owner.clock.stall(TIMEOUT_MS + 600);
    sender.peers.sweep(sender.clock.now(), TIMEOUT_MS + 500);
    expect(sender.told).toMatchObject([{ id: 1, code: UNKNOWN }]);
    for (const message of pair.cable.there.splice(0)) message.arrive();
    pair.cable.cut('gone');
    expect([sender.told.length, sender.returned, owner.taken]).toEqual([1, [], []]);
  });

  test('a pause of this process does not count as silence of the peer', () => {
    const pair = Pair.up();
    pair.sender.forward(pair.op(1));
    pair.run();
    pair.sender.clock.stall(5_000);
    pair.sender.peers.sweep(pair.sender.clock.now(), 4_900);
    expect(pair.state).toBe('up');
  });
});

describe('bounds', () => {
  test('too many forwards in flight are rejected', () => {
    const pair = Pair.up();
    pair.network.dead = true;
    for (let i = 0; i < LIMITS.peerRequestsMax; i++) {
      if (pair.sender.forward(pair.op(i & 0xff, { connection: i })) !== 'taken') throw new Error(`${i}`);
    }
    expect(pair.sender.forward(pair.op(1))).toBe('full');
    pair.cable.cut('gone');
    expect(pair.sender.told.length + pair.sender.returned.length).toBe(LIMITS.peerRequestsMax);
    expect(new Set(pair.sender.told.map(({ connection }) => connection)).size).toBe(pair.sender.told.length);
  });

  test('forwards to a peer that does not read are rejected, and other links are not affected', () => {
    const pair = Pair.up();
    const { sender, network } = pair;
    const other = new Owner(
      { derivedKey: new Uint8Array(32), cluster: 'c', process: 'x', key: KEY },
      new SteppedClock(9),
    );
    network.owners.set('127.0.0.1:2', other);
    sender.peers.update([
      { id: 'b', address: '127.0.0.1:7420' },
      { id: 'x', address: '127.0.0.1:2' },
    ]);
    pair.run();
    network.cables[0].holdThere = true;
    const large = pair.op(1, { key: 'x'.repeat(512) });
    let taken = 0;
    while (taken < 100_000 && sender.forward(large) === 'taken') taken++;
    expect(taken * 570).toBeGreaterThan(LIMITS.peerBacklogBytesMax * 0.9);
    expect(taken * 570).toBeLessThan(LIMITS.peerBacklogBytesMax * 1.2);
    expect(sender.forward(pair.op(2), 'x')).toBe('taken');
    pair.run();
    expect(keysOf(other.taken)).toEqual(['k2']);
  });

  test('an overloaded owner rejects with `overloaded`', () => {
    const pair = Pair.up();
    pair.owner.full = true;
    pair.sender.forward(pair.op(1));
    pair.run();
    expect(pair.sender.told).toMatchObject([{ id: 1, code: CODES.overloaded.wire }]);
    expect([pair.owner.taken, pair.owner.context.connections.open]).toEqual([[], 0]);
  });
});
