/** Tests the store with members that behave like other versions of etcd, or like proxies. */
import { constants, type IncomingHttpHeaders, type ServerHttp2Stream } from 'node:http2';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { Channel } from '../../../src/storage/etcd/channel/channel.ts';
import { readAccess } from '../../../src/storage/etcd/grpc/credentials.ts';
import { encodeKeepAlive } from '../../../src/storage/etcd/grpc/messages.ts';
import { Method } from '../../../src/storage/etcd/grpc/methods.ts';
import { EtcdStore, openEtcdStore } from '../../../src/storage/etcd/store.ts';
import { COMMIT_HEADROOM, CommitTooLarge } from '../../../src/storage/store.ts';
import { failureOf } from '../conformance/scene.ts';
import { setLimits } from '../../worker/rig.ts';
import { method } from './codec.ts';
import { respondWith, RESPONSE, type MemberState, rejectWith, startMember } from './fake-member.ts';
import { until } from '../../../harness/patience.ts';

const PATIENT = { timeout: 20_000 };

function shardAt(ports: readonly number[]) {
  const endpoints = ports.map((port) => `http://127.0.0.1:${port}`);
  return { name: 's0', engine: 'etcd', endpoints, weight: 1 } as const;
}

function open(...ports: number[]) {
  const store = openEtcdStore(shardAt(ports));
  onTestFinished(() => store.close());
  return store;
}

function commitOf(bytes: number) {
  const buffer = new Uint8Array(COMMIT_HEADROOM + bytes);
  const entry = { buffer, entryAt: COMMIT_HEADROOM, entryEnd: buffer.length };
  return {
    termKey: 't',
    expectedRevision: 1,
    termValue: Buffer.of(1),
    journalKey: 'j',
    ...entry,
    changes: [],
  };
}

describe('members that deny their status', () => {
  /** Responds to everything with a header that has the revision 9. */
  function start(state: MemberState, onCommit: () => void = () => undefined): Promise<number> {
    const respond = (stream: ServerHttp2Stream, headers: IncomingHttpHeaders): void => {
      if (state.isLearner) return rejectWith(stream, 9, 'etcdserver: rpc not supported for learner');
      if (state.hasLeader === false && headers['hasleader'] === 'true')
        return rejectWith(stream, 14, 'etcdserver: no leader');
      if (headers[':path'] === Method.txn) onCommit();
      respondWith(stream, Buffer.from([0x0a, 4, 0x08, state.cluster ?? 1, 0x18, 9]));
    };
    return startMember(respond, { deniesStatus: true });
  }

  it('are used, and the status reports that sizes are unknown', async () => {
    const store = open(await start({}));
    expect((await store.commit(commitOf(10))).revision).toBe(9);
    expect(await store.status()).toMatchObject({ isDenied: true, revision: 9, noSpace: false });
  });

  it('are skipped if they are learners or have no leader', async () => {
    const used: string[] = [];
    const learner = await start({ isLearner: true });
    const leaderless = await start({ hasLeader: false }, () => used.push('leaderless'));
    await open(learner, leaderless, await start({}, () => used.push('fit'))).commit(commitOf(10));
    await open(learner, leaderless).commit(commitOf(10));
    expect(used).toEqual(['fit', 'leaderless']);
    expect(await failureOf(open(learner).confirm('t'))).toMatchObject({ reason: 'learner' });
  });

  it('are not used if they belong to another cluster', async () => {
    const used: string[] = [];
    const own = await start({ hasLeader: false }, () => used.push('own'));
    await open(own, await start({ cluster: 2 }, () => used.push('other'))).commit(commitOf(10));
    expect(used).toEqual(['own']);
  });

  it('report missing permissions if they also deny every key', async () => {
    const deny = (stream: ServerHttp2Stream) => rejectWith(stream, 7, 'etcdserver: permission denied');
    const store = open(await startMember(deny, { deniesStatus: true }));
    expect(await failureOf(store.status())).toMatchObject({ outcome: 'rejected', reason: 'not_allowed' });
  });
});

describe('a commit that is too large', () => {
  it.each([
    ['etcd', 3, 'etcdserver: request is too large', 'rejected'],
    ['etcd behind grpc-proxy', 2, 'etcdserver: request is too large', 'rejected'],
    // The message that was too large could also have been the response.
    ['gRPC', 8, 'trying to send message larger than max (5050 vs. 4096)', 'unknown'],
    ['an HTTP proxy', 413, '', 'rejected'],
  ])('for %s is reported with its size', async (_, status, text, outcome) => {
    const port = await startMember((stream) => {
      if (status === 413) stream.resume().respond({ ':status': status }, { endStream: true });
      else rejectWith(stream, status, text);
    });
    const failure = await failureOf(open(port).commit(commitOf(5_000)));
    expect(failure).toBeInstanceOf(CommitTooLarge);
    expect(failure).toMatchObject({ outcome, reason: 'too_large', bytes: expect.closeTo(5_000, -3) });
  });
});

it.each([
  [3, 'etcdserver: duplicate key given in txn request', 'invalid'],
  [2, 'etcdserver: too many operations in txn request', 'invalid'],
  [3, 'etcdserver: revision of auth store is old', 'wrong_password'],
  [14, 'no healthy upstream', 'unavailable'],
])('a commit that gets the gRPC status %i, "%s", fails as %s', async (status, text, reason) => {
  const port = await startMember((stream) => rejectWith(stream, status, text));
  expect(await failureOf(open(port).commit(commitOf(10)))).toMatchObject({ reason });
});

it.each([429, 502, 503, 504])("a proxy's HTTP status %i means that etcd is unavailable", async (status) => {
  const store = open(
    await startMember((stream) => stream.resume().respond({ ':status': status }, { endStream: true })),
  );
  expect(await failureOf(store.commit(commitOf(10)))).toMatchObject({
    outcome: 'unknown',
    reason: 'unavailable',
  });
  store.watch('a', 'b', 0, vi.fn(), vi.fn());
  await until(() => expect(store.watchFailure?.reason).toBe('unavailable'), PATIENT);
});

it('concurrent commits send their own changes, although buffers are reused', async () => {
  const bodies: Buffer[] = [];
  const port = await startMember(async (stream) => {
    const parts: Buffer[] = [];
    await new Promise((resolve) => stream.on('data', (part: Buffer) => parts.push(part)).on('end', resolve));
    bodies.push(Buffer.concat(parts));
    respondWith(stream, RESPONSE);
  });
  const store = open(port);
  const values = Array.from({ length: 16 }, (_, i) => Buffer.alloc(900_000 - i, i));
  const send = (value: Buffer) => store.commit({ ...commitOf(10), changes: [{ put: 'k', value }] });
  for (const some of [values.slice(0, 8), values.slice(8)]) await Promise.all(some.map(send));
  const arrived = values.filter((value) => bodies.some((body) => body.subarray(-value.length).equals(value)));
  expect(arrived.length).toBe(values.length);
});

describe('after a graceful GOAWAY', () => {
  it.each([
    ['stay on a member that accepts a new connection', false, 0],
    ['leave a member that turns every connection away', true, 2],
  ])('calls %s', async (_, isDraining, callsElsewhere) => {
    const first = await startMember((stream) => {
      stream.session!.goaway(constants.NGHTTP2_NO_ERROR, isDraining ? 1 : stream.id);
      if (!isDraining) respondWith(stream, RESPONSE);
    });
    const other = vi.fn((stream: ServerHttp2Stream) => respondWith(stream, RESPONSE));
    const store = open(first, await startMember(other));
    await store.commit(commitOf(10)).catch(() => undefined);
    for (let i = 0; i < 2; i++) await store.commit(commitOf(10));
    expect(other).toHaveBeenCalledTimes(callsElsewhere);
  });
});

describe('a commit that etcd reports as failed for lack of space', () => {
  const commit = commitOf(10);
  const termAt = (revision: number, value: Buffer) => [
    { key: Buffer.from('t'), mod_revision: revision, value },
  ];

  /** @param kvs what a read of the term key returns; undefined makes the read fail */
  async function commitWith(kvs: readonly object[] | undefined) {
    const port = await startMember((stream, headers) => {
      if (headers[':path'] === Method.txn) rejectWith(stream, 8, 'etcdserver: mvcc: database space exceeded');
      else if (kvs === undefined) rejectWith(stream, 7, 'etcdserver: permission denied');
      else respondWith(stream, method('KV', 'Range').responseSerialize({ header: { revision: 9 }, kvs }));
    });
    return open(port).commit(commit);
  }

  it('has succeeded if the term key has its value', async () => {
    expect(await commitWith(termAt(7, commit.termValue))).toEqual({ succeeded: true, revision: 7 });
  });

  it.each([
    ['rejected', 'is unchanged', termAt(commit.expectedRevision, Buffer.of(0))],
    ['unknown', 'has the value of another commit', termAt(7, Buffer.of(2))],
    ['unknown', 'is gone', []],
    ['unknown', 'cannot be read', undefined],
  ])('has the outcome %s if the term key %s', async (outcome, _, kvs) => {
    expect(await failureOf(commitWith(kvs))).toMatchObject({ outcome, noSpace: true });
  });
});

it('a keep-alive closes its side of the stream only after the response', async () => {
  const ended = vi.fn();
  const port = await startMember((stream) => {
    stream.once('data', () => {
      // Whatever was sent with the request arrives before the response to a ping.
      stream.session!.ping(() => {
        const seconds = ended.mock.calls.length === 0 ? 4 : 0;
        stream.respond({ ':status': 200 });
        stream.write(Buffer.from([0, 0, 0, 0, 2, 0x18, seconds]));
      });
    });
    stream.on('end', ended);
  });
  const channel = new Channel(readAccess(shardAt([port])), 20_000);
  onTestFinished(() => channel.close());
  expect([...(await channel.call(Method.leaseKeepAlive, [encodeKeepAlive('1')]))]).toEqual([0x18, 4]);
  await until(() => expect(ended.mock.calls.length).toBe(1), PATIENT);
});

describe('a watch', () => {
  /** Sends a WatchResponse and keeps the stream open. */
  function respond(stream: ServerHttp2Stream, ...message: number[]): void {
    stream.respond({ ':status': 200 });
    stream.write(Buffer.from([0, 0, 0, 0, message.length, ...message]));
  }
  const CREATED = [0x18, 1];

  it('requires a leader, and the store reports why it fails until it is connected', async () => {
    let hasLeader = false;
    const port = await startMember((stream, headers) => {
      if (!hasLeader && headers['hasleader'] === 'true') rejectWith(stream, 14, 'etcdserver: no leader');
      else respond(stream, ...CREATED);
    });
    const store = open(port);
    store.watch('a', 'b', 0, vi.fn(), vi.fn());
    await until(() => expect(store.watchFailure?.reason).toBe('no_quorum'), PATIENT);
    hasLeader = true;
    await until(() => expect(store.watchFailure).toBeUndefined(), PATIENT);
  });

  it('pings half as often after each too_many_pings, and does not count it as a failure', async () => {
    setLimits({ etcdPingMsMin: 20 });
    const seen: unknown[] = [];
    const port = await startMember((stream) => {
      seen.push([access.pings.intervalMs, store.watchFailure]);
      respond(stream, ...CREATED);
      const session = stream.session!;
      const why = Buffer.from('too_many_pings');
      const dismiss = () => session.goaway(constants.NGHTTP2_ENHANCE_YOUR_CALM, stream.id, why);
      if (seen.length < 3) session.once('ping', () => setImmediate(dismiss));
    });
    const access = readAccess(shardAt([port]));
    const store = new EtcdStore(access);
    onTestFinished(() => store.close());
    store.watch('a', 'b', 0, vi.fn(), vi.fn());
    await until(() => expect(seen).toEqual([20, 40, 80].map((ms) => [ms, undefined])), PATIENT);
  });

  it('that etcd cancels counts as failing until another one is created', async () => {
    let isAllowed = false;
    const cancelled = [0x20, 1, 0x32, 6, ...Buffer.from('denied')];
    const store = open(await startMember((stream) => respond(stream, ...(isAllowed ? CREATED : cancelled))));
    await new Promise((resolve) => store.watch('a', 'b', 0, vi.fn(), resolve));
    isAllowed = true;
    store.watch('a', 'b', 0, vi.fn(), vi.fn());
    expect(store.watchFailure?.message).toContain('denied');
    await until(() => expect(store.watchFailure).toBeUndefined(), PATIENT);
  });
});
