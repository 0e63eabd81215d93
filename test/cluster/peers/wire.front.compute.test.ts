/** Links over real sockets: npm `ws` on one side, the listener on the other. */
import { Buffer } from 'node:buffer';
import { once } from 'node:events';
import { type AddressInfo, createServer } from 'node:net';
import { Worker } from 'node:worker_threads';
import { afterEach, expect, test } from 'vitest';
import { turnClock } from '../../api/rig/turn-clock.ts';
import { PEER_FRAME_BYTES_MAX, PeerSocket } from '../../../src/api/transports/sockets/peer-socket.ts';
import { Backlog, SocketWriter } from '../../../src/api/transports/sockets/socket-writer.ts';
import type { SocketRoute } from '../../../src/api/transports/listeners/listener.ts';
import { LIMITS } from '../../../src/platform/limits.ts';
import { openWebSocket, PEER_PATH, type Wire } from '../../../src/cluster/peers/wire.ts';
import { newListener } from '../../api/rig/listener.ts';
import { until } from '../../../harness/patience.ts';
import { selfSigned } from '../../../harness/servers/self-signed.ts';
import { Owner, KEY, makeOp, Sender, TERM } from './rig.ts';

interface Data {
  readonly remoteAddress: string;
  socket?: PeerSocket;
}

const CLEAN_UP: (() => void)[] = [];
afterEach(() => {
  for (const step of CLEAN_UP.splice(0)) step();
});

/** Listens on a free port. `route` handles links; without it, none are accepted. */
async function listenWith(route?: Pick<SocketRoute<Data>, 'open' | 'message'>) {
  const listener = newListener();
  if (route !== undefined) {
    listener.addSocketRoute<Data>(PEER_PATH, {
      messageBytesMax: PEER_FRAME_BYTES_MAX,
      unsentBytesMax: LIMITS.socketBackpressureBytesMax,
      idleSeconds: LIMITS.socketIdleSecondsMax,
      upgrade: (_response, _request, { accept, remoteAddress }) => accept({ remoteAddress }, '', ''),
      pong() {},
      drain() {},
      close: ({ socket }) => socket?.closed(),
      ...route,
    });
  }
  CLEAN_UP.push(() => void listener.close());
  return { address: `127.0.0.1:${await listener.listen('127.0.0.1', 0)}`, listener };
}

/** A process that accepts links, as the front does. */
function listen(owner: Owner) {
  const backlog = new Backlog();
  return listenWith({
    open: (ws) => {
      const data = ws.getUserData();
      data.socket = new PeerSocket(owner.context, new SocketWriter(ws, backlog), data.remoteAddress);
    },
    message: (ws, message, isBinary) => ws.getUserData().socket?.message(message, isBinary),
  });
}

function realSender(address: string, key: Uint8Array | undefined): Sender {
  const sender = new Sender(
    { derivedKey: new Uint8Array(32), cluster: 'c', process: 'a', key },
    openWebSocket,
    turnClock as never,
    {
      defer: (run) => void setImmediate(run),
    },
  );
  sender.peers.update([{ id: 'b', address }]);
  CLEAN_UP.push(() => sender.peers.close());
  return sender;
}

function realOwner(key: Uint8Array | undefined): Owner {
  return new Owner({ derivedKey: new Uint8Array(32), cluster: 'c', process: 'b', key }, turnClock as never);
}

test('a link connects, carries frames of all sizes both ways, and connects again after a break', async () => {
  const owner = realOwner(KEY);
  const { address } = await listen(owner);
  const sender = realSender(address, KEY);
  await until(() => sender.up.length === 1);
  const now = turnClock.now();
  const ops = Array.from({ length: 6_000 }, (_, id) =>
    makeOp({ id, key: `k${id}-${'x'.repeat(id % 500)}`, slot: id % 64, receivedAt: now, connection: id % 5 }),
  );
  for (const op of ops) sender.forward(op);
  await until(() => owner.taken.length === ops.length);
  expect(owner.taken.map(({ key }) => key)).toEqual(
    ops.map((op) => Buffer.from(op.bytes.subarray(0, op.keyLength)).toString()),
  );
  const [{ socket, term }] = owner.taken;
  expect(term).toBe(TERM);
  owner.respond(
    socket,
    owner.taken.map(({ id }) => id),
  );
  await until(() => sender.told.length === ops.length);
  expect(new Set(sender.told.map(({ id }) => id)).size).toBe(ops.length);

  sender.forward(makeOp({ id: 99_999, receivedAt: turnClock.now() }));
  await until(() => owner.taken.length === ops.length + 1);
  socket.shutDown();
  await until(() => sender.told.length === ops.length + 1);
  expect(sender.told.at(-1)).toMatchObject({ id: 99_999, status: 504 });
  expect(sender.logged).toEqual(['not connected to a peer: this process is shutting down']);
  await until(() => {
    sender.peers.sweep(turnClock.now());
    return sender.up.length === 2;
  });
});

test('without a key loopback addresses are trusted; with a wrong key no address is', async () => {
  const open = await listen(realOwner(undefined));
  const trusting = realSender(open.address, undefined);
  await until(() => trusting.up.length === 1);

  const closed = await listen(realOwner(KEY));
  const stranger = realSender(closed.address, undefined);
  await until(() => stranger.logged.length === 1);
  expect(stranger.logged).toEqual(['not connected to a peer: the cluster keys differ']);
});

test('a failed connection is closed once, with a reason', async () => {
  const { address, listener } = await listenWith();
  const reasonOf = (address: string): Promise<string> =>
    new Promise((resolve, reject) => {
      openWebSocket(address, { opened: reject, message: reject, closed: resolve });
    });
  expect(await reasonOf(address)).toMatch(/./);
  await listener.close();
  expect(await reasonOf(address)).toMatch(/ECONNREFUSED/);
  const sender = realSender('no address', KEY);
  expect(sender.logged).toEqual(['not connected to a peer: Invalid URL: ws://no address/v1/peer']);
});

function outcomeWithTls(port: number): Promise<string> {
  return new Promise((resolve) => {
    const events = { opened: () => resolve('opened'), message() {}, closed: resolve };
    const wire = openWebSocket(`127.0.0.1:${port}`, events, true);
    CLEAN_UP.push(() => wire.close());
  });
}

test('with TLS, a peer that responds at once is not taken for a broken connection', async () => {
  // Only another thread can respond before this one has gone on.
  const peer = new Worker(
    `const { parentPort, workerData } = require('node:worker_threads');
    const server = require('node:https').createServer(workerData);
    new (require('ws').WebSocketServer)({ server });
    server.listen(0, '127.0.0.1', () => parentPort.postMessage(server.address().port));`,
    { eval: true, workerData: await selfSigned('peer') },
  );
  CLEAN_UP.push(() => void peer.terminate());
  const [port] = await once(peer, 'message');
  const outcomes = [];
  for (let i = 0; i < 100; i++) outcomes.push(await outcomeWithTls(port));
  // A busy machine may cause timeouts.
  expect(new Set(outcomes.filter((one) => !one.includes('timed out')))).toEqual(new Set(['opened']));
});

test('a TLS handshake that gets no response times out', async () => {
  const server = createServer((socket) => socket.resume()).listen(0, '127.0.0.1');
  CLEAN_UP.push(() => void server.close());
  await once(server, 'listening');
  expect(await outcomeWithTls((server.address() as AddressInfo).port)).toBe('the TLS handshake timed out');
});

test('a closed wire emits no more events, whatever its state was', async () => {
  const owner = realOwner(KEY);
  const { address } = await listen(owner);
  const said: string[] = [];
  const events = {
    opened: () => void said.push('opened'),
    message: () => void said.push('message'),
    closed: () => void said.push('closed'),
  };
  openWebSocket(address, events).close();
  const open: Wire = openWebSocket(address, events);
  await until(() => said.length === 1);
  open.send(new Uint8Array(10));
  open.close();
  open.send(new Uint8Array(10));
  await until(() => owner.byNumber.size === 0);
  expect(said).toEqual(['opened']);
  expect(open.unsent).toBe(0);
});

test('a frame is copied, so its bytes can be reused at once', async () => {
  const received: Buffer[] = [];
  const { address } = await listenWith({
    open() {},
    message: (_, message) => void received.push(Buffer.from(Buffer.from(new Uint8Array(message)))),
  });
  const wire = await new Promise<Wire>((resolve) => {
    const opened: Wire = openWebSocket(address, { opened: () => resolve(opened), message() {}, closed() {} });
  });
  CLEAN_UP.push(() => wire.close());
  const frame = new Uint8Array(700_000);
  const sizes = Array.from({ length: 60 }, (_, i) => (i % 7 === 0 ? 700_000 : 1 + i * 3_000));
  // The header has three forms, by the size of the frame.
  sizes.push(1, 125, 126, 127, 65_535, 65_536);
  for (const [i, size] of sizes.entries()) {
    frame.fill(i + 1, 0, size);
    wire.send(frame.subarray(0, size));
  }
  expect(wire.unsent).toBeGreaterThan(1_000_000);
  await until(() => received.length === sizes.length);
  for (const [i, size] of sizes.entries()) {
    expect(received[i].length).toBe(size);
    expect(received[i].every((byte) => byte === i + 1)).toBe(true);
  }
  await until(() => wire.unsent === 0);
});
