/** Tests the connection with servers that misbehave in ways that a real etcd cannot be made to. */
import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { constants, type ServerHttp2Stream } from 'node:http2';
import { connect, createServer } from 'node:net';
import type { Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { beforeEach, describe, expect, it, onTestFinished } from 'vitest';
import type { ShardSettings } from '../../../src/platform/config/shards.ts';
import { Channel } from '../../../src/storage/etcd/channel/channel.ts';
import { readAccess } from '../../../src/storage/etcd/grpc/credentials.ts';
import { openFrameConnection } from '../../../src/storage/etcd/http2/connection.ts';
import { openNodeHttp2 } from './http2/node-http2.ts';
import { grpcPieces } from '../../../src/storage/etcd/grpc/messages.ts';
import type { OpenTransport } from '../../../src/storage/etcd/grpc/transport.ts';
import { setLimits } from '../../worker/rig.ts';
import { failureOf } from '../conformance/scene.ts';
import { rejectWith, respond, RESPONSE, respondWith, listen, startMember } from './fake-member.ts';
import { until } from '../../../harness/patience.ts';

/** Both transports must report the same outcome for a call, whatever the member does. */
const TRANSPORTS = [
  ['frames', openFrameConnection],
  ['node:http2', openNodeHttp2],
] as const;
let openTransport: OpenTransport = openFrameConnection;

/** For calls that don't wait for their timeout. Connecting may take half of it, which outlasts a pause. */
const PATIENT_MS = 5_000;

function channelTo(
  ports: readonly number[],
  timeoutMs: number,
  auth?: ShardSettings['auth'],
  near = 0,
): Channel {
  const endpoints = ports.map((port) => `http://127.0.0.1:${port}`);
  const settings = { name: 's0', engine: 'etcd', endpoints, weight: 1, near, ...(auth && { auth }) } as const;
  const channel = new Channel(readAccess(settings), timeoutMs, undefined, openTransport);
  onTestFinished(() => channel.close());
  return channel;
}

/** Connects first, so that a short timeout ends the call and not the attempt to connect. */
async function callConnected(port: number, timeoutMs: number, bytes: Uint8Array): Promise<Uint8Array> {
  const channel = channelTo([port], PATIENT_MS);
  await channel.run('once', PATIENT_MS, () => Promise.resolve());
  return channel.run('once', timeoutMs, (to) => to.session.call('/x/y', to.token, [bytes], to.timeoutMs));
}

const message = (bytes: number) => new Uint8Array(bytes).fill(0x41);

describe.each(TRANSPORTS)('a call over %s', (_, open) => {
  beforeEach(() => void (openTransport = open));

  it('that timed out sends nothing of what the caller writes into its buffer afterwards', async () => {
    const port = await startMember((stream) => stream.resume());
    let client: Socket | undefined;
    let stalled = false;
    const received: Buffer[] = [];
    const relay = createServer((socket) => {
      client = socket;
      const server = connect(port, '127.0.0.1');
      for (const one of [socket, server]) one.on('error', () => undefined);
      server.on('data', (bytes) => socket.write(bytes));
      socket.on('data', (bytes: Buffer) => {
        received.push(bytes);
        server.write(bytes);
        // Let the call start, then read nothing until it has failed.
        if (bytes.includes(0x41) && !stalled) {
          stalled = true;
          socket.pause();
        }
      });
      socket.on('close', () => server.destroy());
    });
    const buffer = message(64 * 1024 * 1024);
    expect((await failureOf(callConnected(await listen(relay), 600, buffer))).outcome).toBe('unknown');
    buffer.fill(0x42);
    const ended = new Promise((resolve) => client?.once('close', resolve));
    client?.resume();
    await ended;
    const all = Buffer.concat(received);
    expect(stalled).toBe(true);
    expect(all.length).toBeGreaterThan(100_000);
    expect(all.length).toBeLessThan(buffer.length);
    expect(all.includes(Buffer.alloc(16, 0x42))).toBe(false);
  });

  it('is sent immediately when the channel is connected', async () => {
    const port = await startMember((stream) => respond(stream));
    const sent: string[] = [];
    openTransport = (...parts) => {
      const transport = open(...parts);
      const request: typeof transport.request = (one, receiver) => {
        sent.push(one.path);
        transport.request(one, receiver);
      };
      return new Proxy(transport, {
        get: (of, name) => {
          const value: unknown = name === 'request' ? request : Reflect.get(of, name, of);
          return typeof value === 'function' ? value.bind(of) : value;
        },
      });
    };
    const channel = channelTo([port], PATIENT_MS);
    await channel.call('/x/first', [message(10)]);
    const call = channel.call('/x/second', [message(10)]);
    expect(sent.at(-1)).toBe('/x/second');
    expect(await call).toEqual(RESPONSE);
  });

  it('receives a response that is larger than the window of its stream', async () => {
    const responseBytes = Buffer.alloc(20 * 1024 * 1024, 7);
    const port = await startMember((stream) => {
      stream.resume();
      stream.respond({ ':status': 200 });
      stream.end(Buffer.concat(grpcPieces(responseBytes)));
    });
    const received = await channelTo([port], 5_000).call('/x/y', [message(10)]);
    expect(Buffer.compare(received, responseBytes)).toBe(0);
  });

  it('has no effect after REFUSED_STREAM, but may have one after another reset', async () => {
    let code: number = constants.NGHTTP2_REFUSED_STREAM;
    const port = await startMember((stream) => stream.close(code));
    const channel = channelTo([port], PATIENT_MS);
    expect((await failureOf(channel.call('/x/y', [message(10)]))).outcome).toBe('rejected');
    code = constants.NGHTTP2_INTERNAL_ERROR;
    expect((await failureOf(channel.call('/x/y', [message(10)]))).outcome).toBe('unknown');
  });

  it('goes to a new connection after GOAWAY, while a call in progress still gets its response', async () => {
    let sessions = 0;
    const seen = new Set<unknown>();
    const port = await startMember((stream) => {
      if (!seen.has(stream.session)) sessions = seen.add(stream.session).size;
      stream.session?.goaway(constants.NGHTTP2_NO_ERROR);
      setTimeout(() => respond(stream), 50);
    });
    const channel = channelTo([port], PATIENT_MS);
    for (let i = 1; i <= 3; i++) {
      expect(await channel.call('/x/y', [message(10)])).toEqual(RESPONSE);
      expect(sessions).toBe(i);
    }
  });

  it('stays open while the member responds to pings, but ends at its deadline', async () => {
    const port = await startMember((stream) => stream.resume());
    const channel = channelTo([port], 600);
    const started = performance.now();
    expect((await failureOf(channel.call('/x/y', [message(10)]))).outcome).toBe('unknown');
    expect(performance.now() - started).toBeGreaterThan(550);
  });

  it('succeeds if the response arrives while the thread is busy beyond the deadline', async () => {
    const timeoutMs = 1_500;
    const END = Buffer.from('complete');
    let held: Buffer | undefined;
    const member = await startMember(async (stream) => {
      const session = stream.session!;
      // After its ping, the call's next timer checks the deadline.
      await once(session, 'ping');
      await new Promise((resolve) => session.ping(resolve));
      held = Buffer.alloc(0);
      respond(stream);
      await once(stream, 'close');
      session.ping(END, () => undefined);
    });
    // The relay sends the whole response and blocks in one step, so the client can't read it before.
    const relay = createServer({ noDelay: true }, (client) => {
      const server = client.pipe(connect({ port: member, host: '127.0.0.1', noDelay: true }));
      for (const one of [client, server]) one.on('error', () => undefined);
      client.on('close', () => server.destroy());
      server.on('data', (bytes: Buffer) => {
        if (held === undefined) return void client.write(bytes);
        held = Buffer.concat([held, bytes]);
        if (!held.includes(END)) return;
        setImmediate((response: Buffer) => {
          client.write(response);
          Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, timeoutMs);
        }, held);
        held = undefined;
      });
    });
    const port = await listen(relay);
    const started = performance.now();
    expect(await callConnected(port, timeoutMs, message(10))).toEqual(RESPONSE);
    expect(performance.now() - started).toBeGreaterThan(timeoutMs);
  });

  it('skips a member that accepts connections but never sends anything', async () => {
    const silent = createServer((socket) => void onTestFinished(() => void socket.destroy()));
    const ports = [await listen(silent), await startMember(respond)];
    const channel = channelTo(ports, 1_000);
    expect(await channel.call('/x/y', [message(10)])).toEqual(RESPONSE);
  });

  it('fails in time and without effect when nothing listens, and is not retried in a tight loop', async () => {
    let attempts = 0;
    const rude = createServer((socket) => {
      attempts++;
      socket.destroy();
    });
    const channel = channelTo([await listen(rude)], 500);
    const started = performance.now();
    let calls = 0;
    for (; performance.now() - started < 1_500; calls++) {
      expect((await failureOf(channel.call('/x/y', [message(10)]))).outcome).toBe('rejected');
    }
    expect(attempts).toBeLessThan(20);
    expect(calls).toBeLessThan(20);
  });

  it('fails if the response is not gRPC', async () => {
    const bodies: Buffer[] = [
      Buffer.from([1, 0, 0, 0, 0]),
      Buffer.from([0, 255, 0, 0, 0]),
      Buffer.from([0, 0]),
    ];
    const port = await startMember((stream) => {
      const body = bodies.shift();
      stream.resume();
      stream.respond({ ':status': body === undefined ? 404 : 200 });
      stream.end(body);
    });
    const channel = channelTo([port], PATIENT_MS);
    for (let i = 0; i < 4; i++)
      expect((await failureOf(channel.call('/x/y', [message(10)]))).outcome).toBe('unknown');
  });
});

/** An AuthenticateResponse { token=2 }. */
const TOKEN = Buffer.from([0x12, 1, 0x41]);

describe.each(TRANSPORTS)('a member behind %s', (_, open) => {
  beforeEach(() => void (openTransport = open));
  const ask = (channel: Channel) => channel.call('/x/y', [message(10)]);

  it('is skipped if it is a learner, belongs to another cluster or has no leader', async () => {
    const called: string[] = [];
    const start = (name: string, state: object) =>
      startMember((stream) => {
        called.push(name);
        respond(stream);
      }, state);
    const learner = await start('learner', { isLearner: true });
    const leaderless = await start('leaderless', { hasLeader: false });
    const channel = channelTo([learner, leaderless, await start('fit', {})], PATIENT_MS);
    await ask(channel);
    expect(called).toEqual(['fit']);
    await ask(channelTo([learner, leaderless], PATIENT_MS));
    expect(called).toEqual(['fit', 'leaderless']);
    const failure = await failureOf(ask(channelTo([learner], PATIENT_MS)));
    expect(failure).toMatchObject({ outcome: 'rejected', reason: 'learner' });
  });

  it('that is near is used first, and again once it serves', async () => {
    setLimits({ nearCheckMs: 100 });
    let called = '';
    const state = { isLearner: false };
    const start = (name: string, its?: object) =>
      startMember((stream) => {
        called = name;
        if (state.isLearner && name === 'near') stream.session?.destroy();
        else respond(stream);
      }, its);
    const ports = [await start('near', state), await start('far'), await start('farther')];
    const channel = channelTo(ports, PATIENT_MS, undefined, 1);
    await ask(channel);
    expect([called, channel.member]).toEqual(['near', 0]);
    state.isLearner = true;
    await failureOf(ask(channel));
    await ask(channel);
    expect([called, channel.member]).toEqual(['far', 1]);
    state.isLearner = false;
    await until(() => expect(channel.member).toBe(0));
    await ask(channel);
    expect(called).toBe('near');
  });

  it('that is near and was left during an election is used again before a silent one has timed out', async () => {
    let isElecting = false;
    let wasSilentTried = false;
    let checks = 0;
    // The election ends only after the channel has seen it, and has turned to the silent member.
    const state = {
      get hasLeader(): boolean {
        if (isElecting && ++checks > 3 && wasSilentTried) isElecting = false;
        return !isElecting;
      },
    };
    const near = await startMember(
      (stream) => (isElecting ? rejectWith(stream, 2, 'raft proposal dropped') : respond(stream)),
      state,
    );
    const silent = createServer((socket) => {
      wasSilentTried = true;
      socket.on('error', () => undefined);
      onTestFinished(() => void socket.destroy());
    });
    // The attempt on the silent member would outlast the test.
    const channel = channelTo([near, await listen(silent)], 3_600_000, undefined, 1);
    await ask(channel);
    isElecting = true;
    await failureOf(ask(channel));
    await until(() => expect(channel.member).toBe(1));
    expect([await ask(channel), channel.member]).toEqual([RESPONSE, 0]);
  });

  it('whose leader changed may have lost a write, which ends long before its timeout', async () => {
    const state = { term: 1 };
    let isLost = true;
    const port = await startMember((stream) => {
      if (!isLost) return respond(stream);
      isLost = false;
      stream.resume();
      setTimeout(() => state.term++, 500);
    }, state);
    const channel = channelTo([port, await startMember((stream) => stream.session?.destroy())], 5_000);
    const from = performance.now();
    const failure = await failureOf(ask(channel));
    expect(failure).toMatchObject({ outcome: 'unknown', reason: 'no_quorum' });
    expect(performance.now() - from).toBeGreaterThan(450);
    expect(failure.message).toContain('leader changed before it responded');
    // The member itself is healthy, and an idempotent call is sent to it again.
    expect(await ask(channel)).toEqual(RESPONSE);
    isLost = true;
    expect(await channel.request('idempotent', '/any', RESPONSE, (response) => response)).toEqual(RESPONSE);
    expect(isLost).toBe(false);
    expect(channel.member).toBe(0);
  });

  it('that drops a write is abandoned only if it has no leader', async () => {
    const state = { hasLeader: true };
    const drop = (stream: ServerHttp2Stream) => {
      stream.resume();
      stream.respond({ 'grpc-status': '2', 'grpc-message': 'raft proposal dropped' });
      stream.end();
    };
    const channel = channelTo([await startMember(drop, state), await startMember(respond)], PATIENT_MS);
    for (let i = 0; i < 3; i++) expect(await failureOf(ask(channel))).toMatchObject({ outcome: 'rejected' });
    expect(channel.member).toBe(0);
    state.hasLeader = false;
    await failureOf(ask(channel));
    await until(async () => expect(await ask(channel).catch(() => undefined)).toEqual(RESPONSE));
  });

  it('of another cluster than before is not used', async () => {
    const state = { cluster: 1 };
    const channel = channelTo([await startMember((stream) => stream.session?.destroy(), state)], PATIENT_MS);
    expect(await failureOf(ask(channel))).toMatchObject({ outcome: 'unknown' });
    state.cluster = 2;
    expect(await failureOf(ask(channel))).toMatchObject({ outcome: 'rejected', reason: 'wrong_cluster' });
  });

  it('that has no leader and lets a call time out is reported as having no quorum', async () => {
    const port = await startMember((stream) => stream.resume(), { hasLeader: false });
    expect(await failureOf(callConnected(port, 300, message(10)))).toMatchObject({ reason: 'no_quorum' });
  });

  it('that has no leader and cancels a call at its deadline is reported as having no quorum', async () => {
    const cancelLate = (stream: ServerHttp2Stream): void => {
      // Blocking keeps the call's own timer from coming first.
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 300);
      stream.close(constants.NGHTTP2_CANCEL);
    };
    const port = await startMember(cancelLate, { hasLeader: false });
    const failure = await failureOf(callConnected(port, 300, message(10)));
    expect(failure).toMatchObject({ outcome: 'unknown', reason: 'no_quorum' });
  });

  it('that reveals only in a call that it cannot serve is replaced by the next member', async () => {
    const learner = await startMember((stream) => {
      stream.resume();
      stream.respond({ 'grpc-status': '14', 'grpc-message': 'etcdserver: rpc not supported for learner' });
      stream.end();
    });
    expect(await ask(channelTo([learner, await startMember(respond)], PATIENT_MS))).toEqual(RESPONSE);
  });

  it('is sent one ping for all calls that wait', async () => {
    let pings = 0;
    const sessions = new Set<unknown>();
    const port = await startMember((stream) => {
      if (!sessions.has(stream.session)) stream.session?.on('ping', () => pings++);
      sessions.add(stream.session);
      stream.resume();
    });
    const channel = channelTo([port], 900);
    const calls: Promise<unknown>[] = [];
    // The first deadline closes the connection. A later call would open another, with a ping of its own.
    let isClosed = false;
    for (let i = 0; i < 20 && !isClosed; i++) {
      calls.push(failureOf(ask(channel).finally(() => (isClosed = true))));
      await new Promise((resolve) => setTimeout(resolve, 20));
    }
    await Promise.all(calls);
    expect(pings).toBe(1);
  });

  it('that is slow to check a password checks it only once, while the waiting calls time out', async () => {
    const folder = mkdtempSync(join(tmpdir(), 'holdfast-test-login-'));
    onTestFinished(() => rmSync(folder, { recursive: true }));
    const passwordFile = join(folder, 'password');
    writeFileSync(passwordFile, 'open sesame');
    let logins = 0;
    const port = await startMember((stream, headers) => {
      if (!String(headers[':path']).endsWith('/Authenticate')) respond(stream);
      else if (++logins === 1) setTimeout(() => respondWith(stream, TOKEN), 1_000);
    });
    const channel = channelTo([port], 300, { username: 'holdfast', passwordFile });
    const early = await Promise.all([1, 2, 3].map(() => failureOf(ask(channel))));
    expect(early.map(({ outcome }) => outcome)).toEqual(['rejected', 'rejected', 'rejected']);
    await until(async () => expect(await ask(channel).catch(() => undefined)).toEqual(RESPONSE), {
      timeout: 5_000,
    });
    expect(logins).toBe(1);
  });
});
