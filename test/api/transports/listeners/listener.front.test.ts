/** The contract of `Listener`. CI runs it with both implementations. */
import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest';
import { WebSocket as Client } from 'ws';
import {
  bytesOf,
  type Listener,
  SendResult,
  type SocketRoute,
  type WebSocket,
} from '../../../../src/api/transports/listeners/listener.ts';
import { addressBytes } from '../../../../src/api/transports/listeners/node-http.ts';
import { NodeListener } from '../../../../src/api/transports/listeners/node-listener.ts';
import { LIMITS } from '../../../../src/platform/limits.ts';
import { newListener } from '../../rig/listener.ts';
import { raw } from '../../rig/rig.ts';
import { until } from '../../../../harness/patience.ts';

const UNSENT_BYTES_MAX = 1024 * 1024;
const HANDSHAKE =
  'GET /ws HTTP/1.1\r\nHost: localhost\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n' +
  'Sec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\n';

let listener: Listener;
let port: number;
let events: string[];
let sockets: WebSocket<object>[];

async function start(chosen: Listener, route: Partial<SocketRoute<object>> = {}) {
  // The sockets of the test before may still report their close.
  const own: string[] = [];
  [listener, events, sockets] = [chosen, own, []];
  listener.setHandler((response) => {
    let body = '';
    response.onAborted(() => own.push('aborted'));
    response.onData((chunk, isLast) => {
      body += Buffer.from(bytesOf(chunk)).toString();
      if (isLast && body !== 'wait') response.cork(() => response.end(Buffer.from(`got ${body}`), false));
    });
  });
  listener.addSocketRoute<object>('/ws', {
    messageBytesMax: 1024,
    unsentBytesMax: UNSENT_BYTES_MAX,
    idleSeconds: 120,
    upgrade: (_response, _request, { accept }) => accept({}, '', 'id-1'),
    open: (socket) => void sockets.push(socket),
    message: (_socket, message) => void own.push(`message ${Buffer.from(new Uint8Array(message))}`),
    pong: () => void own.push('pong'),
    drain: () => void own.push('drain'),
    close: () => void own.push('close'),
    ...route,
  });
  port = await listener.listen('127.0.0.1', 0);
}

async function open(options = {}) {
  const client = new Client(`ws://127.0.0.1:${port}/ws`, options).on('error', () => {});
  const [[response]] = await Promise.all([once(client, 'upgrade'), once(client, 'open')]);
  expect(response.headers['x-request-id']).toBe('id-1');
  return { client, socket: sockets.at(-1)! };
}

const post = (body: string, headers = '') =>
  `POST /x HTTP/1.1\r\nHost: localhost\r\n${headers}Content-Length: ${body.length}\r\n\r\n${body}`;

afterEach(async () => {
  vi.useRealTimers();
  await listener?.close();
});

describe('a listener', () => {
  beforeEach(() => start(newListener()));

  test('reads the body of a request that offers an upgrade to HTTP/2', async () => {
    const offer = 'Connection: Upgrade, HTTP2-Settings\r\nUpgrade: h2c\r\nHTTP2-Settings: AA\r\n';
    const socket = connect(port, '127.0.0.1');
    for (const body of ['first', 'second']) {
      socket.write(post(body, offer));
      expect(String(await once(socket, 'data'))).toMatch(new RegExp(`^HTTP/1.1 200 .*got ${body}$`, 's'));
    }
    socket.destroy();
  });

  test('reports a client that leaves before its response', async () => {
    connect(port, '127.0.0.1').end(post('wait'));
    await until(() => expect(events).toEqual(['aborted']));
  });

  test('keeps an idle connection when it rejects new ones', async () => {
    const socket = connect(port, '127.0.0.1');
    socket.write(post('before'));
    await once(socket, 'data');
    listener.rejectConnections();
    await expect(raw(port, '')).rejects.toThrow('ECONNREFUSED');
    socket.write(post('after'));
    expect(String(await once(socket, 'data'))).toContain('got after');
    socket.destroy();
  });

  test('copies a message, so that its memory can be reused at once', async () => {
    const { client, socket } = await open();
    const received: string[] = [];
    client.on('message', (message, isBinary) => received.push(`${message} ${isBinary}`));
    const bytes = Buffer.from('one');
    socket.cork(() => {
      socket.send(bytes, true);
      socket.send(bytes.fill('two'), false);
      bytes.fill(0);
    });
    await until(() => expect(received).toEqual(['one true', 'two false']));
  });

  test("knows the client's address during a handshake that is accepted later", async () => {
    await listener.close();
    let address: number[] = [];
    await start(newListener(), {
      upgrade: (response, _request, { accept }) => {
        response.onAborted(() => {});
        setImmediate(() => {
          address = [...new Uint8Array(response.getRemoteAddress())];
          accept({}, '', 'id-1');
        });
      },
    });
    await open();
    expect(address).toEqual([127, 0, 0, 1]);
  });

  test('buffers for a slow reader, reports the drain, and drops above the limit', async () => {
    const { client, socket } = await open();
    const message = new Uint8Array(64 * 1024);
    client.pause();
    while (socket.send(message, true) === SendResult.sent);
    expect(socket.getBufferedAmount()).toBeGreaterThan(0);
    client.resume();
    await until(() => expect(events.includes('drain') && socket.getBufferedAmount()).toBe(0));
    client.pause();
    while (socket.send(message, true) !== SendResult.dropped)
      expect(socket.getBufferedAmount()).toBeLessThan(UNSENT_BYTES_MAX + 2 * message.length);
    client.terminate();
  });

  test('ends a socket with a shortened reason, reports that at once, and then nothing more', async () => {
    const { client, socket } = await open();
    client.send('late');
    socket.end(1008, Buffer.from('x'.repeat(200)));
    expect(events).toEqual(['close']);
    const [code, reason] = await once(client, 'close');
    expect([code, String(reason), events]).toEqual([1008, 'x'.repeat(123), ['close']]);
  });
});

describe("Node's listener", () => {
  const node = () => new NodeListener(() => {});

  test('reports the close of a handshake that was accepted but is invalid', async () => {
    await start(node());
    expect((await raw(port, `${HANDSHAKE}Sec-WebSocket-Version: 7\r\n\r\n`)).text).toMatch(/^HTTP\/1.1 400/);
    expect([events, sockets]).toEqual([['close'], []]);
    await until(() => expect(listener.httpSockets).toBe(0));
  });

  test('pings an idle client, and disconnects one that does not respond', async () => {
    vi.useFakeTimers({ toFake: ['setInterval', 'clearInterval'] });
    await start(node());
    const [alive, silent] = [await open(), await open({ autoPong: false })];
    vi.advanceTimersByTime(90_000);
    await Promise.all([once(alive.client, 'ping'), once(silent.client, 'ping')]);
    while (!events.includes('pong')) await new Promise(setImmediate);
    vi.advanceTimersByTime(30_000);
    expect(events).toEqual(['pong']);
    vi.advanceTimersByTime(30_000);
    await once(silent.client, 'close');
    expect(events.filter((event) => event === 'close')).toHaveLength(1);
    expect(alive.client.readyState).toBe(Client.OPEN);
  });

  test('counts HTTP connections without WebSockets, and closes those that are not admitted', async () => {
    await start(node());
    await open();
    listener.admitsConnection = () => listener.httpSockets <= 1;
    const first = connect(port, '127.0.0.1');
    await until(() => expect(listener.httpSockets).toBe(1));
    expect(await raw(port, post('second'))).toEqual({ text: '', closed: true });
    first.destroy();
    await until(() => expect(listener.httpSockets).toBe(0));
  });

  test('closes a connection that pipelines a request behind an open one', async () => {
    await start(node());
    expect(await raw(port, post('wait') + post('next'))).toEqual({ text: '', closed: true });
    await until(() => expect(events).toEqual(['aborted']));
  });

  test('closes a socket whose unread pongs have few bytes, but are many', async () => {
    await start(node());
    const { client, socket } = await open();
    client.pause();
    // Corked, the socket gives nothing to the kernel, whose buffers would take a million pongs.
    (socket as unknown as { connection: Socket }).connection.cork();
    for (let i = 0; i < 5_000; i++) client.ping();
    client.send('after the pings');
    await until(() => events.length > 0);
    expect(events).toEqual(['close']);
  });

  test.runIf(process.platform === 'linux')('accepts many waiting connections in one turn', async () => {
    await start(node());
    const waiting = Array.from({ length: 200 }, () => connect(port, '127.0.0.1').on('error', () => {}));
    let busyTurns = 0;
    for (let accepted = 0; accepted < waiting.length; accepted = listener.httpSockets) {
      await new Promise(setImmediate);
      if (listener.httpSockets > accepted) busyTurns++;
    }
    expect(busyTurns).toBeLessThan(50);
    for (const socket of waiting) socket.destroy();
  });

  test('does not share its port with another listener', async () => {
    await start(node());
    await expect(node().listen('127.0.0.1', port)).rejects.toThrow('the port is in use');
  });

  test('closes a connection whose upload stalls, but not one that waits for its response', async () => {
    const { httpIdleMsMax } = LIMITS;
    Object.assign(LIMITS, { httpIdleMsMax: 1_500 });
    const impatient = node();
    Object.assign(LIMITS, { httpIdleMsMax });
    await start(impatient);
    const [waits, stalls] = [connect(port, '127.0.0.1'), connect(port, '127.0.0.1')];
    waits.write(post('wait'));
    stalls.write(post('cut off').slice(0, -1));
    let response = '';
    await once(
      stalls.on('data', (data) => (response += data)),
      'close',
    );
    await until(() => events.length > 0);
    // The limit for a whole request is much longer, and responds with 408.
    expect([response, events, listener.httpSockets]).toEqual(['', ['aborted'], 1]);
    waits.destroy();
  });

  test('does not cut a character of a close reason in two', async () => {
    await start(node());
    const { client, socket } = await open();
    socket.end(1008, Buffer.from('ä'.repeat(100)));
    expect(String((await once(client, 'close'))[1])).toBe('ä'.repeat(61));
  });

  test.each([
    ['FROB / HTTP/1.1\r\n\r\n', /^HTTP\/1.1 405 .*Allow: .*"code":"method_not_allowed"/s],
    ['GET / HTTP/1.1\r\nContent-Length: x\r\n\r\n', /^HTTP\/1.1 400 .*Not valid HTTP: .*Content-Length/s],
    [`GET / HTTP/1.1\r\nCookie: ${'x'.repeat(17_000)}\r\n\r\n`, /^HTTP\/1.1 431 /],
  ])('responds to a request that it cannot parse (%#)', async (request, response) => {
    await start(node());
    expect((await raw(port, request)).text).toMatch(response);
  });
});

test.each([
  ['192.0.2.7', 'c0000207'],
  ['::1', '1'.padStart(32, '0')],
  ['::ffff:192.0.2.7', 'ffffc0000207'.padStart(32, '0')],
  ['fe80::1:2%eth0', `fe80${'10002'.padStart(28, '0')}`],
  ['2001:db8::', '20010db8'.padEnd(32, '0')],
  ['1:2:3:4:5:6:7:8', '00010002000300040005000600070008'],
])('the bytes of the address %s', (address, hex) => {
  expect(Buffer.from(addressBytes(address)).toString('hex')).toBe(hex);
});
