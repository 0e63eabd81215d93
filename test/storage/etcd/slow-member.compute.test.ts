/** Members that respond, but late. test/e2e/network has real ones that lose packets. */
import { createServer, type ServerHttp2Stream } from 'node:http2';
import { beforeEach, describe, expect, it, onTestFinished } from 'vitest';
import { Method } from '../../../src/storage/etcd/grpc/methods.ts';
import { fasterMember } from '../../../src/storage/etcd/channel/slow-member.ts';
import { openEtcdStore } from '../../../src/storage/etcd/store.ts';
import { until } from '../../../harness/patience.ts';
import { setLimits } from '../../worker/rig.ts';
import { listen, respondWith } from './fake-member.ts';

/** Late, but within every timeout. */
const SLOW_MS = 600;
/** The voters 1, 3 and 4, and the learner 2. */
const MEMBER_LIST = Buffer.from([
  0x12, 2, 0x08, 1, 0x12, 4, 0x08, 2, 0x28, 1, 0x12, 2, 0x08, 3, 0x12, 2, 0x08, 4,
]);

/** In ms, or by the method and the number of earlier calls of it. */
type Delay = number | ((path: string, calls: number) => number);

/** Member 1 leads. A response has its member's id as the revision. */
async function startMembers(delays: Delay[]) {
  const seen = { watches: [] as number[], moves: [] as number[] };
  const endpoints = delays.map(async (delay, i) => {
    const calls: Record<string, number> = {};
    const header = Buffer.from([0x0a, 4, 0x10, i + 1, 0x18, i + 1, 0x20, 1]);
    const server = createServer().on('stream', (stream: ServerHttp2Stream, { ':path': path = '' }) => {
      stream.on('error', () => undefined);
      if (path === Method.watch) {
        seen.watches.push(i + 1);
        stream.respond({ ':status': 200 });
        return void stream.write(Buffer.from([0, 0, 0, 0, 2, 0x18, 1]));
      }
      if (path === Method.moveLeader) stream.on('data', (data: Buffer) => (seen.moves[0] = data.at(-1)!));
      const respond = () =>
        stream.destroyed || respondWith(stream, path === Method.memberList ? MEMBER_LIST : header);
      calls[path] ??= 0;
      setTimeout(respond, typeof delay === 'number' ? delay : delay(path, calls[path]++));
    });
    return `http://127.0.0.1:${await listen(server)}`;
  });
  const store = openEtcdStore({
    name: 's0',
    engine: 'etcd',
    weight: 1,
    endpoints: await Promise.all(endpoints),
  });
  onTestFinished(() => store.close());
  return { store, seen };
}

it('calls and watches move to a faster member', async () => {
  const { store, seen } = await startMembers([SLOW_MS, SLOW_MS, 0]);
  store.watch(
    'a',
    'b',
    0,
    () => {},
    () => {},
  );
  await until(async () => expect((await store.range('a', 'b', { limit: 1 })).revision).toBe(3));
  await until(() => expect(seen.watches.at(-1)).toBe(3));
});

it.each([
  ['prompt', () => Promise.resolve()],
  ['slow', () => new Promise(() => {})],
])('the member stays if the other is just as %s', async (_, read) => {
  const closed: string[] = [];
  const session = (name: string): any => ({ usable: true, cut: () => closed.push(name) });
  expect(await fasterMember(session('current'), [Promise.resolve(session('other'))], read)).toBeUndefined();
  expect(closed).toEqual(['other']);
});

it('the member stays if the other responds promptly only at first, as with packet loss', async () => {
  const [current, other]: any[] = [0, 1].map(() => ({ usable: true, cut: () => {} }));
  let promptReads = 2;
  const read = (session: unknown) =>
    session === other && promptReads-- > 0 ? Promise.resolve() : new Promise(() => {});
  expect(await fasterMember(current, [Promise.resolve(other)], read)).toBeUndefined();
});

describe('the leader', () => {
  /** A healthy follower whose reads wait for the leader. */
  const waiting: Delay = (path) => (path === Method.range ? SLOW_MS : 0);
  const starved: Delay = (path, calls) => (path === Method.range || calls % 3 === 2 ? SLOW_MS : 0);
  const lossy: Delay = (path, calls) => (path === Method.status && calls > 0 ? SLOW_MS : 0);

  beforeEach(() => setLimits({ leaderProbeWindowMs: 50 }));

  it('hands over to a voter if it delays a quorum of healthy followers', async () => {
    const { store, seen } = await startMembers([lossy, waiting, waiting, waiting]);
    await until(async () => (await store.leaderLinks.moveIfLossy()) === true);
    expect(seen.moves).toEqual([3]);
  });

  it.each<[string, Delay[]]>([
    ['it is the only prompt member', [0, SLOW_MS, SLOW_MS, SLOW_MS]],
    ['all members are slow', [SLOW_MS, SLOW_MS, SLOW_MS, SLOW_MS]],
    ['a follower that the quorum needs is starved', [lossy, waiting, starved, waiting]],
    ['only this process reaches it badly', [lossy, 0, 0, 0]],
    ['the followers lag although it is prompt', [0, waiting, waiting, waiting]],
    ['it pauses once', [(_, calls) => (calls === 1 ? SLOW_MS : 0), waiting, waiting, waiting]],
  ])('stays if %s', async (_, delays) => {
    const { store, seen } = await startMembers(delays);
    expect([await store.leaderLinks.moveIfLossy(), seen.moves]).toEqual([false, []]);
  });
});
