import { Buffer } from 'node:buffer';
import { describe, expect, test } from 'vitest';
import { CODES } from '../../../src/platform/errors.ts';
import { PEER_FRAME_BYTES_MAX, type PeerSocket } from '../../../src/api/transports/sockets/peer-socket.ts';
import { LIMITS } from '../../../src/platform/limits.ts';
import { FrameWriter } from '../../../src/cluster/peers/frame.ts';
import { KEY, makeOp, Pair, type PairOptions, SILENCE_MS, TERM, TIMEOUT_MS } from './rig.ts';

const WRONG_KEY = Buffer.from('the secret of another cluster');

/** Sends bytes as if they came from the link. */
function inject(pair: Pair, socket: PeerSocket, bytes: Uint8Array, isBinary = true): void {
  socket.message(Uint8Array.from(bytes).buffer, isBinary);
  pair.run();
}

function frameOf(seen: number, sentAt: number, ...ids: number[]): Uint8Array {
  const writer = new FrameWriter();
  for (const id of ids) writer.add(TERM, makeOp({ key: `k${id}`, slot: 5 }), id, 0);
  return Uint8Array.from(writer.seal(seen, sentAt));
}

describe('opening a link', () => {
  test.each<[string, PairOptions, string, RegExp]>([
    ['another key', { ownerKey: WRONG_KEY }, '127.0.0.1', /the cluster keys differ/],
    ['a key on one side only', { ownerKey: undefined }, '127.0.0.1', /the cluster keys differ/],
    ['no key, from elsewhere', { key: undefined }, '10.0.0.7', /without a cluster key only loopback/],
    [
      'no key, from elsewhere over IPv6',
      { key: undefined },
      'fe80:0000:0000:0000:0000:0000:0000:0001',
      /loopback/,
    ],
  ])('fails: %s', (_, options, from, reason) => {
    const pair = new Pair(options);
    pair.network.from = from;
    pair.run();
    expect([pair.state, pair.sender.up]).toEqual(['waiting', []]);
    expect(pair.cable.closedWith).toMatchObject({ code: 4003, reason: expect.stringMatching(reason) });
    pair.pass(5_000);
    expect(pair.state).not.toBe('up');
    // The link tries again, but each side logs the reason only once.
    expect(pair.network.cables.length).toBeGreaterThan(3);
    expect(pair.owner.logged).toHaveLength(1);
    expect(pair.owner.logged[0]).toMatch(reason);
    expect(pair.sender.logged).toHaveLength(1);
    expect(pair.owner.peers.heardSince(-Infinity)).toEqual([]);
  });

  test.each([
    '127.0.0.1',
    '0000:0000:0000:0000:0000:0000:0000:0001',
    '0000:0000:0000:0000:0000:ffff:7f00:0001',
  ])('without a key: %s', (from) => {
    const pair = new Pair({ key: undefined });
    pair.network.from = from;
    pair.run();
    expect(pair.state).toBe('up');
  });

  test('without a key the link connects only to loopback addresses', () => {
    const pair = new Pair({ key: undefined, address: '10.0.0.7:7420' });
    pair.pass(2_000);
    expect([pair.state, pair.network.cables.length]).toEqual(['barred', 0]);
    expect(pair.sender.logged).toEqual([
      'not connected to a peer: without a cluster key this process connects only to loopback addresses',
    ]);
  });

  test('with a key it connects to any address', () => {
    const pair = new Pair({ key: KEY, address: '10.0.0.7:7420' });
    pair.network.from = '10.0.0.8';
    pair.run();
    expect(pair.state).toBe('up');
  });

  test('is rejected if another process uses the address now', () => {
    const pair = Pair.up();
    pair.sender.peers.update([{ id: 'gone', address: '127.0.0.1:7420' }]);
    pair.run();
    expect(pair.state).toBe('waiting');
    expect(pair.sender.logged).toEqual(['not connected to a peer: another process uses this address now']);
  });

  test('is rejected if the messages are copies of an earlier handshake', () => {
    const pair = Pair.up();
    const [hello, proof] = pair.cable.sent;
    pair.network.open('127.0.0.1:7420', { opened() {}, message() {}, closed() {} });
    pair.run();
    const socket = pair.owner.sockets[1];
    inject(pair, socket, hello);
    inject(pair, socket, proof);
    expect([socket.process, pair.cable.closedWith?.code]).toEqual(['', 4003]);
    expect(pair.owner.peers.heardSince(-Infinity)).toEqual(['a']);
    expect(pair.state).toBe('up');
  });

  test('no forward is accepted before the handshake is done', () => {
    const pair = new Pair();
    pair.network.open('127.0.0.1:7420', { opened() {}, message() {}, closed() {} });
    const stranger = pair.network.cable;
    pair.run();
    inject(pair, pair.owner.sockets[1], frameOf(0, pair.owner.clock.now(), 1));
    expect(stranger.closedWith?.code).toBe(4003);
    expect(pair.owner.taken).toEqual([]);
  });

  test('a silent socket is closed after a timeout', () => {
    const pair = Pair.up();
    pair.network.open('127.0.0.1:7420', { opened() {}, message() {}, closed() {} });
    pair.pass(SILENCE_MS);
    expect(pair.cable.closedWith).toBeUndefined();
    pair.pass(300);
    expect(pair.cable.closedWith?.code).toBe(4008);
    expect(pair.owner.byNumber.size).toBe(1);
  });
});

describe('a malformed frame closes the socket, and none of its forwards is accepted', () => {
  test.each<[string, (pair: Pair) => Uint8Array, boolean, number]>([
    ['text', () => Buffer.from('{}'), false, 1003],
    ['too large', () => new Uint8Array(PEER_FRAME_BYTES_MAX + 1), true, 1009],
    ['cut off', (pair) => frameOf(0, pair.owner.clock.now(), 1, 2).subarray(0, -1), true, 1007],
    ['empty', () => new Uint8Array(0), true, 1007],
    ['more rejections than were sent', (pair) => frameOf(1, pair.owner.clock.now(), 1), true, 1007],
  ])('%s', (_, bytes, isBinary, code) => {
    const pair = Pair.up();
    const [socket] = pair.owner.sockets;
    inject(pair, socket, bytes(pair), isBinary);
    expect(pair.cable.closedWith?.code).toBe(code);
    inject(pair, socket, frameOf(0, pair.owner.clock.now(), 3));
    expect(pair.owner.taken).toEqual([]);
    expect(pair.owner.context.connections.open).toBe(0);
  });
});

describe('a forward that its sender may have abandoned has no effect', () => {
  test('when it was on its way for too long: it is returned, and so are the next ones', () => {
    const pair = Pair.up();
    const { sender, owner, cable } = pair;
    cable.holdThere = true;
    sender.forward(pair.op(1, { slot: 5 }));
    // Shorter than the silence after which the link closes.
    pair.pass(SILENCE_MS - 100);
    sender.forward(pair.op(2, { slot: 5 }));
    sender.turn.end();
    owner.clock.stall(200);
    cable.holdThere = false;
    sender.clock.stall(200);
    pair.run();
    expect(owner.taken).toEqual([]);
    expect(sender.returned.map(({ id }) => id)).toEqual([1, 2]);
    sender.forward(pair.op(3, { slot: 5 }));
    pair.run();
    expect(owner.taken.map(({ key }) => key)).toEqual(['k3']);
  });

  test('when its time is almost over', () => {
    const pair = Pair.up();
    const { sender, owner, cable } = pair;
    cable.holdThere = true;
    sender.forward(pair.op(1, { slot: 1, receivedAt: sender.clock.now() - TIMEOUT_MS + 150 }));
    sender.forward(pair.op(2, { receivedAt: sender.clock.now() - TIMEOUT_MS + 300 }));
    pair.pass(200);
    cable.holdThere = false;
    pair.run();
    expect(owner.taken.map(({ key }) => key)).toEqual(['k2']);
    expect(sender.returned.map(({ id }) => id)).toEqual([1]);
  });

  test('when this process was paused and then reads the frames of an old link', () => {
    const pair = Pair.up();
    const { sender, owner } = pair;
    const old = pair.cable;
    old.holdThere = true;
    old.holdBack = true;
    sender.forward(pair.op(1, { slot: 5 }));
    for (let i = 0; i < 25; i++) {
      sender.clock.stall(100);
      sender.peers.sweep(sender.clock.now());
      sender.turn.end();
    }
    expect(sender.told).toMatchObject([{ id: 1, code: CODES.outcome_unknown.wire }]);
    owner.clock.stall(2_500);
    old.holdThere = false;
    pair.run();
    expect(owner.taken).toEqual([]);
  });

  test('when a newer link of the same process is up', () => {
    const pair = Pair.up();
    const { sender, owner } = pair;
    const old = pair.cable;
    old.holdThere = true;
    sender.forward(pair.op(1, { slot: 5 }));
    sender.turn.end();
    // The sender closes the link, and the owner doesn't know that yet.
    const [late] = old.there.splice(0);
    const held = { ...late };
    (sender.peers as unknown as { links: Map<string, { down(reason: string, now: number): void }> }).links
      .get('b')!
      .down('test', sender.clock.now());
    old.there.length = 0;
    pair.pass(LIMITS.peerConnectMs);
    expect([pair.state, owner.sockets.length]).toEqual(['up', 2]);
    expect(old.closedWith?.code).toBe(4004);
    held.arrive();
    pair.run();
    expect(owner.taken).toEqual([]);
    sender.forward(pair.op(2, { slot: 5 }));
    pair.run();
    expect(owner.taken.map(({ key }) => key)).toEqual(['k2']);
    expect(owner.peers.heardSince(-Infinity)).toEqual(['a']);
  });

  test.each([10, -10])('whatever the clocks show, even if one gains %i ms in 100 on the other', (gain) => {
    const pair = Pair.up();
    const { sender, owner, cable } = pair;
    for (let i = 0; i < 600; i++) {
      owner.clock.stall(gain);
      pair.pass(100);
    }
    sender.forward(pair.op(1, { slot: 1 }));
    pair.run();
    expect(owner.taken.map(({ key }) => key)).toEqual(['k1']);
    cable.holdThere = true;
    sender.forward(pair.op(2, { slot: 2 }));
    sender.turn.end();
    pair.pass(SILENCE_MS - 100);
    owner.clock.stall(800);
    cable.holdThere = false;
    pair.run();
    expect(sender.returned.map(({ id }) => id)).toEqual([2]);
  });
});

describe('socket maintenance', () => {
  test('the socket of a silent peer is closed', () => {
    const pair = Pair.up();
    pair.cable.holdThere = true;
    for (let i = 0; i < 42; i++) {
      pair.owner.clock.stall(100);
      pair.owner.sockets[0].sweep(pair.owner.clock.now(), 0);
    }
    pair.run();
    expect(pair.owner.byNumber.size).toBe(0);
    expect(pair.owner.peers.heardSince(-Infinity)).toEqual([]);
  });

  test('reports which peers sent something, and since when', () => {
    const pair = Pair.up();
    const start = pair.owner.clock.now();
    expect(pair.owner.peers.heardSince(start)).toEqual(['a']);
    pair.pass(1_000);
    const heardAt = pair.owner.sockets[0].lastHeardAt;
    expect(heardAt).toBeGreaterThan(start);
    expect(pair.owner.peers.heardSince(heardAt + 1)).toEqual([]);
  });

  test('the socket is closed when a worker does not respond to requests', () => {
    const pair = Pair.up();
    const { cable } = pair;
    pair.sender.forward(pair.op(1));
    pair.run();
    pair.pass(TIMEOUT_MS);
    pair.owner.respond(pair.owner.taken[0].socket, [pair.owner.taken[0].id]);
    pair.pass(3_000);
    expect(cable.closedWith).toBeUndefined();
    pair.sender.forward(pair.op(2));
    pair.pass(TIMEOUT_MS + 2_000);
    expect(cable.closedWith?.code).toBe(1011);
    expect(pair.owner.context.connections.open).toBe(0);
  });

  test('shutdown closes it after all earlier responses', () => {
    const pair = Pair.up();
    pair.sender.forward(pair.op(1));
    pair.run();
    pair.owner.reject(pair.owner.taken[0], 'moving');
    pair.owner.sockets[0].shutDown();
    pair.run();
    expect(pair.sender.told).toMatchObject([{ id: 1, code: CODES.moving.wire }]);
    expect(pair.cable.closedWith?.code).toBe(1012);
  });
});

test('a forward that was held up on the link shows how early it may have been read', () => {
  const pair = Pair.up();
  const { sender, owner, cable } = pair;
  const readAt = owner.clock.now() - 40.5;
  cable.holdThere = true;
  sender.forward(pair.op(1, { receivedAt: sender.clock.now() - 40.5 }));
  pair.pass(200);
  cable.holdThere = false;
  pair.run();
  const { earliestReceivedAt } = owner.taken[0].op;
  expect(earliestReceivedAt).toBeLessThanOrEqual(readAt);
  expect(earliestReceivedAt).toBeGreaterThan(readAt - 5);
});
