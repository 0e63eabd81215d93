/** Members that respond, but late. test/network has real ones that lose packets. */
import { createServer } from 'node:http2';
import { expect, it, onTestFinished } from 'vitest';
import { Method } from '../../../src/storage/etcd/grpc/methods.ts';
import { fasterMember } from '../../../src/storage/etcd/slow-member.ts';
import { openEtcdStore } from '../../../src/storage/etcd/store.ts';
import { until } from '../../patience.ts';
import { listen, respondWith } from './fake-member.ts';

/** Late, but within every timeout. */
const SLOW_MS = 600;
/** Members 1 and 3, and the learner 2. */
const MEMBER_LIST = Buffer.from([0x12, 2, 0x08, 1, 0x12, 4, 0x08, 2, 0x28, 1, 0x12, 2, 0x08, 3]);

/** Member 1 leads. A response has its member's id as the revision. */
async function startMembers(delaysMs: number[]) {
  const seen = { watches: [] as number[], moves: [] as number[] };
  const endpoints = delaysMs.map(async (delayMs, i) => {
    const header = Buffer.from([0x0a, 4, 0x10, i + 1, 0x18, i + 1, 0x20, 1]);
    const server = createServer().on('stream', (stream, { ':path': path }) => {
      stream.on('error', () => undefined);
      if (path === Method.watch) {
        seen.watches.push(i + 1);
        stream.respond({ ':status': 200 });
        return void stream.write(Buffer.from([0, 0, 0, 0, 2, 0x18, 1]));
      }
      if (path === Method.moveLeader) stream.on('data', (data: Buffer) => (seen.moves[0] = data.at(-1)!));
      const respond = () =>
        stream.destroyed || respondWith(stream, path === Method.memberList ? MEMBER_LIST : header);
      setTimeout(respond, delayMs);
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

it('a leader that is the only prompt member hands over to a voter', async () => {
  const { store, seen } = await startMembers([0, SLOW_MS, SLOW_MS]);
  await until(async () => (await store.leaderLinks.moveIfLossy()) === true);
  expect(seen.moves).toEqual([3]);
});

it.each([
  ['all members are slow', [SLOW_MS, SLOW_MS, SLOW_MS]],
  ['the prompt member is a follower', [SLOW_MS, 0, SLOW_MS]],
])('the leader stays if %s', async (_, delaysMs) => {
  const { store, seen } = await startMembers(delaysMs);
  expect([await store.leaderLinks.moveIfLossy(), seen.moves]).toEqual([false, []]);
});
