/**
 * Tests the connection that writes its own frames: against `node:http2` as the
 * server, and next to `node:http2` as the client, which must report the same outcome for
 * every call.
 */
import { createHash } from 'node:crypto';
import { createServer, type Http2Server, type ServerHttp2Session, type ServerHttp2Stream } from 'node:http2';
import type { Server } from 'node:net';
import * as fc from 'fast-check';
import { describe, expect, it, onTestFinished } from 'vitest';
import { parseEndpoint } from '../../../../src/platform/config/urls/address.ts';
import { readAccess } from '../../../../src/storage/etcd/grpc/credentials.ts';
import { EtcdError } from '../../../../src/storage/etcd/grpc/failure.ts';
import { FrameConnection, openFrameConnection } from '../../../../src/storage/etcd/http2/connection.ts';
import { openNodeHttp2 } from './node-http2.ts';
import { Session } from '../../../../src/storage/etcd/channel/session.ts';
import type { OpenTransport } from '../../../../src/storage/etcd/grpc/transport.ts';
import { ShardError } from '../../../../src/storage/store.ts';
import { listen } from '../fake-member.ts';
import {
  ACK,
  END_HEADERS,
  END_STREAM,
  frame,
  headers,
  message,
  PADDED,
  requests,
  SETTINGS,
  startRawMember,
  Type,
  uint32,
} from './raw-member.ts';
import type { RawClient } from './raw-member.ts';

async function connect(
  port: number,
  open: OpenTransport = openFrameConnection,
  onEnd: (session: Session, reason: string) => void = () => undefined,
): Promise<Session> {
  const endpoint = `http://127.0.0.1:${port}`;
  const access = readAccess({ name: 's0', engine: 'etcd', endpoints: [endpoint], weight: 1 });
  const [address] = await access.addresses.of(parseEndpoint(endpoint), 5_000);
  const session = await Session.open(access, address, 5_000, onEnd, open);
  onTestFinished(() => session.cut('the test is over'));
  return session;
}

const call = (session: Session, bytes: Uint8Array = new Uint8Array(10), timeoutMs = 5_000) =>
  session.call('/x/y', '', [bytes], timeoutMs);

/** The outcome of a call, as a worker sees it. */
async function outcomeOf(response: Promise<Uint8Array>): Promise<string> {
  try {
    return `response ${Buffer.from(await response).toString('hex')}`;
  } catch (error) {
    if (!(error instanceof ShardError)) throw error;
    const status = error instanceof EtcdError ? error.status : 'not sent';
    return `${error.outcome} ${status}`;
  }
}

const OK = frame(
  Type.headers,
  END_HEADERS,
  1,
  headers({ ':status': '200', 'content-type': 'application/grpc' }),
);
const END = frame(
  Type.headers,
  END_HEADERS | END_STREAM,
  1,
  headers({ 'grpc-status': '0', 'grpc-message': '' }),
);

/** The same frame for another stream. */
function on(stream: number, bytes: Buffer): Buffer {
  const copy = Buffer.from(bytes);
  copy.writeUInt32BE(stream, 5);
  return copy;
}

function responseOf(stream: number, bytes: readonly number[]): Buffer {
  return Buffer.concat([on(stream, OK), frame(Type.data, 0, stream, message(bytes)), on(stream, END)]);
}

const STREAMS = [1, 3, 5];

/** Ways in which a stream ends. */
const ending: fc.Arbitrary<(stream: number) => Buffer> = fc.oneof(
  fc
    .array(fc.integer({ min: 0, max: 255 }), { maxLength: 20 })
    .map((bytes) => (id: number) => responseOf(id, bytes)),
  fc.constantFrom(0, 1, 3, 4, 5, 8, 9, 12, 13, 14, 16).map((status) => (id: number) => {
    const values = { ':status': '200', 'grpc-status': String(status), 'grpc-message': 'etcdserver%3A why' };
    return frame(Type.headers, END_HEADERS | END_STREAM, id, headers(values));
  }),
  fc
    .constantFrom('200', '404', '503')
    .map(
      (status) => (id: number) =>
        frame(Type.headers, END_HEADERS | END_STREAM, id, headers({ ':status': status })),
    ),
  fc.constantFrom(0, 1, 2, 7, 8, 11).map((code) => (id: number) => frame(Type.reset, 0, id, uint32(code))),
  // A message that is cut, compressed, too long or in several frames with padding.
  fc
    .constantFrom([0, 0, 0, 0, 9, 1], [1, 0, 0, 0, 1, 1], [0, 255, 0, 0, 0])
    .map((bytes) => (id: number) => Buffer.concat([on(id, OK), frame(Type.data, END_STREAM, id, bytes)])),
  fc.constant((id: number) =>
    Buffer.concat([
      on(id, OK),
      frame(Type.data, PADDED, id, [2, 0, 0, 0, 0, 0]),
      frame(Type.data, 0, id, []),
      frame(Type.data, PADDED | END_STREAM, id, [1, 2, 7, 7, 0]),
    ]),
  ),
  fc.constant((id: number) => {
    const block = headers({ ':status': '200', 'grpc-status': '14', 'grpc-message': 'x'.repeat(50) });
    return Buffer.concat([
      frame(Type.headers, END_STREAM, id, block.subarray(0, 7)),
      frame(Type.continuation, 0, id, block.subarray(7, 30)),
      frame(Type.continuation, END_HEADERS, id, block.subarray(30)),
    ]);
  }),
);

/** Frames that must not change what happens to a call. */
const neutral = fc.constantFrom(
  frame(Type.ping, 0, 0, [1, 2, 3, 4, 5, 6, 7, 8]),
  frame(Type.windowUpdate, 0, 0, uint32(1_000)),
  frame(Type.windowUpdate, 0, 5, uint32(1_000)),
  frame(Type.settings, 0, 0, [0, 4, 0, 0, 0, 0]),
  frame(Type.settings, 0, 0, [0, 3, 0, 0, 0, 9, 0, 1, 0, 0, 0, 0]),
  frame(0x55, 255, 1, [1, 2, 3]),
  frame(Type.headers, END_HEADERS, 5, headers({ ':status': '103', link: 'x' })),
);

const script = fc
  .record({
    endings: fc.tuple(ending, ending, ending),
    order: fc.shuffledSubarray(STREAMS, { minLength: 3 }),
    before: fc.array(neutral, { maxLength: 3 }),
    goAway: fc.option(fc.record({ last: fc.constantFrom(0, 1, 3, 5), code: fc.constantFrom(0, 0, 0, 11) }), {
      freq: 2,
    }),
    goAwayAt: fc.integer({ min: 0, max: 3 }),
  })
  .map(({ endings, order, before, goAway, goAwayAt }) => {
    const frames = [...before];
    let last = 5;
    for (let i = 0; i <= 3; i++) {
      if (goAway !== null && i === goAwayAt) {
        frames.push(frame(Type.goAway, 0, 0, uint32(goAway.last, goAway.code)));
        last = goAway.last;
      }
      if (i < 3 && order[i] <= last) frames.push(endings[STREAMS.indexOf(order[i])](order[i]));
    }
    return Buffer.concat(frames);
  });

/** Sends the bytes in pieces, each in a turn of its own. */
async function sendCut({ socket }: RawClient, bytes: Buffer, places: readonly number[]): Promise<void> {
  let from = 0;
  for (const place of [...places, 1].sort((a, b) => a - b)) {
    const to = Math.floor(place * bytes.length);
    socket.write(bytes.subarray(from, to));
    from = to;
    await new Promise(setImmediate);
  }
}

describe('a call', () => {
  it('has the same outcome as over node:http2, whatever the member sends', async () => {
    let bytes: Buffer = Buffer.alloc(0);
    let places: readonly number[] = [];
    const port = await startRawMember(async (client) => {
      client.socket.write(SETTINGS);
      await client.until(requests(STREAMS.length));
      await sendCut(client, bytes, places);
    });
    const play = async (open: OpenTransport) => {
      const session = await connect(port, open);
      const outcomes = await Promise.all(STREAMS.map(() => outcomeOf(call(session))));
      session.cut('over');
      return outcomes;
    };
    const seen = new Set<string>();
    const place = fc.double({ min: 0, max: 1, noNaN: true });
    const run = async (what: Buffer, cuts: number[]) => {
      [bytes, places] = [what, cuts];
      const expected = await play(openNodeHttp2);
      expect(await play(openFrameConnection)).toEqual(expected);
      for (const outcome of expected) seen.add(outcome.replace(/^response .*/, 'response'));
    };
    const property = fc.property(script, fc.array(place, { maxLength: 4 }), run);
    await fc.assert(property, { numRuns: 400 });
    for (const one of ['response', 'rejected not sent', 'rejected 3', 'unknown 14', 'unknown -1'])
      expect(seen).toContain(one);
  });

  it.each([
    ['a push', frame(Type.pushPromise, END_HEADERS, 1, uint32(2))],
    ['data for a stream that is not open', frame(Type.data, 0, 7, [1])],
    ['data for no stream', frame(Type.data, 0, 0, [1])],
    ['a window that grows by nothing', frame(Type.windowUpdate, 0, 0, uint32(0))],
    ['a window that is too large', frame(Type.windowUpdate, 0, 0, uint32(0x7fffffff))],
    ['settings of half a length', frame(Type.settings, 0, 0, [0, 4, 0])],
    ['an impossible window', frame(Type.settings, 0, 0, [0, 4, 255, 0, 0, 0])],
    ['a short ping', frame(Type.ping, 0, 0, [1])],
    ['more padding than payload', frame(Type.data, PADDED, 1, [9, 1])],
    [
      'headers that go on elsewhere',
      Buffer.concat([frame(Type.headers, 0, 1, []), frame(Type.ping, 0, 0, uint32(0, 0))]),
    ],
    ['a header from a table that it does not have', frame(Type.headers, END_HEADERS, 1, [0xff, 0])],
    ['a frame that is too long', frame(Type.data, 0, 1, Buffer.alloc(20_000))],
  ])('of a member that sends %s ends unknown, at once and with the connection', async (_, bad) => {
    const port = await startRawMember(async (client) => {
      client.socket.write(SETTINGS);
      await client.until(requests(1));
      client.socket.write(bad);
    });
    const ended: string[] = [];
    const session = await connect(port, openFrameConnection, (_session, reason) => ended.push(reason));
    await expect(call(session)).rejects.toMatchObject({ outcome: 'unknown', reason: 'not_understood' });
    expect(ended).toEqual([expect.stringMatching(/^Protocol error: the peer sent /)]);
    expect(session.usable).toBe(false);
    expect(await outcomeOf(call(session))).toBe('rejected not sent');
  });

  it('whose stream ends without a response has an unknown outcome immediately', async () => {
    const port = await startRawMember(async (client) => {
      client.socket.write(SETTINGS);
      await client.until(requests(1));
      client.socket.end();
    });
    for (const open of [openNodeHttp2, openFrameConnection]) {
      const session = await connect(port, open);
      expect(await outcomeOf(call(session))).toBe('unknown -1');
      expect(session.usable).toBe(false);
    }
  });

  it('to a server of another protocol is never sent', async () => {
    const port = await startRawMember(({ socket }) => void socket.write('HTTP/1.1 400 Bad Request\r\n\r\n'));
    await expect(connect(port)).rejects.toMatchObject({ outcome: 'rejected', reason: 'not_understood' });
  });

  it('after the last possible stream goes to a new connection', async () => {
    const last = 0x7fffffff;
    const port = await startRawMember(async (client) => {
      client.socket.write(SETTINGS);
      await client.until(requests(1));
      client.socket.write(responseOf(last, [1]));
    });
    const open: OpenTransport = (endpoint, certificates, events) =>
      new FrameConnection(endpoint, certificates, events, last);
    const session = await connect(port, open);
    const response = outcomeOf(call(session));
    expect(session.usable).toBe(false);
    expect(await response).toBe('response 01');
  });

  it('acknowledges settings, and echoes the payload of pings', async () => {
    const ping = [8, 7, 6, 5, 4, 3, 2, 1];
    let acknowledged: Promise<void> | undefined;
    const port = await startRawMember((client) => {
      client.socket.write(Buffer.concat([SETTINGS, frame(Type.ping, 0, 0, ping)]));
      acknowledged = client.until((frames) => {
        const acks = frames.filter(({ flags, stream }) => flags === ACK && stream === 0);
        return (
          acks.some(({ type }) => type === Type.settings) &&
          acks.some(({ type, payload }) => type === Type.ping && payload.equals(Buffer.from(ping)))
        );
      });
    });
    await connect(port);
    await acknowledged;
  });

  it('is not woken by a ping per request when the member waits for each acknowledgement, as etcd does', async () => {
    let pings = 0;
    const port = await startRawMember(async (client) => {
      client.socket.write(SETTINGS);
      for (let i = 0; ; i++) {
        await client.until(requests(i + 1));
        const responded = client.frames.filter(
          ({ type, flags }) => type === Type.ping && flags === ACK,
        ).length;
        if (responded === pings) client.socket.write(frame(Type.ping, 0, 0, uint32(0, ++pings)));
        client.socket.write(responseOf(2 * i + 1, [1]));
      }
    });
    const session = await connect(port);
    const startedAt = performance.now();
    for (let i = 0; i < 200 || pings < 3; i++) await call(session);
    // Timers may end a part of a millisecond early.
    expect(pings).toBeLessThanOrEqual(Math.ceil((performance.now() - startedAt) / 100) + 2);
  });
});

/**
 * A server that returns the SHA-256 of each request, and breaks the connection if its windows are ignored.
 */
async function startHasher(
  settings: object,
  onSession: (session: ServerHttp2Session) => void,
): Promise<number> {
  const server: Http2Server = createServer({ settings });
  server.on('session', (session) => {
    onTestFinished(() => session.destroy());
    session.on('error', () => undefined);
    onSession(session);
  });
  server.on('stream', (stream: ServerHttp2Stream) => {
    const hash = createHash('sha256');
    stream.on('error', () => undefined);
    stream.on('data', (chunk: Buffer) => hash.update(chunk));
    stream.on('end', () => {
      stream.respond({ ':status': 200 });
      stream.end(message([...hash.digest()]));
    });
  });
  return listen(server as unknown as Server);
}

describe('flow control', () => {
  const hashOf = (bytes: Uint8Array) => `response ${createHash('sha256').update(bytes).digest('hex')}`;

  it('sends requests of any size through windows of any size, even if the windows change', async () => {
    const run = async (sizes: number[], window: number, next: number, streamsMax: number) => {
      let server: ServerHttp2Session | undefined;
      const settings = { initialWindowSize: window, maxConcurrentStreams: streamsMax };
      const session = await connect(await startHasher(settings, (one) => (server = one)));
      const bodies = sizes.map((size, i) => new Uint8Array(size).map((_, at) => at * 7 + i));
      const responses = bodies.map((body) => outcomeOf(call(session, body)));
      server?.settings({ initialWindowSize: next });
      expect(await Promise.all(responses)).toEqual(bodies.map(hashOf));
      session.cut('over');
    };
    const size = fc.oneof(fc.integer({ min: 5, max: 100 }), fc.integer({ min: 5, max: 300_000 }));
    const window = fc.oneof(fc.integer({ min: 1_000, max: 70_000 }), fc.constant(1_000_000));
    const sizes = fc.array(size, { minLength: 1, maxLength: 6 });
    const property = fc.property(sizes, window, window, fc.integer({ min: 1, max: 4 }), run);
    await fc.assert(property, { numRuns: 60 });
  });

  it('receives more data than any window holds', async () => {
    const half = Buffer.alloc(4 * 1024 * 1024, 7);
    const prefix = Buffer.concat([Buffer.from([0]), uint32(half.length)]);
    const server = createServer();
    server.on('stream', (stream: ServerHttp2Stream) => {
      stream.respond({ ':status': 200 });
      stream.end(Buffer.concat([prefix, half]));
    });
    server.on('session', (session) => void onTestFinished(() => session.destroy()));
    const session = await connect(await listen(server as unknown as Server));
    for (let i = 0; i < 12; i++) expect((await call(session)).length).toBe(half.length);
  });
});
