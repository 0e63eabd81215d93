/** Moves the leader between members that require a login. */
import { writeFile } from 'node:fs/promises';
import { createServer, type ServerHttp2Stream } from 'node:http2';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { Method } from '../../../src/storage/etcd/grpc/methods.ts';
import { openEtcdStore } from '../../../src/storage/etcd/store.ts';
import { temporaryFolder } from '../../../harness/servers/holdfast.ts';
import { setLimits } from '../../worker/rig.ts';
import { listen, rejectWith, respondWith } from './fake-member.ts';

/** The member `away` is the leader at first. Tokens are numbered, and it rejects those up to `forgotten`. */
async function startMembers() {
  const state = { leader: 2, logins: 0, forgotten: 0, isHomeStarved: false, calls: 0 };
  const start = async (id: number): Promise<string[]> => {
    const server = createServer().on('stream', (stream: ServerHttp2Stream, { ':path': path, token }) => {
      stream.on('error', () => undefined);
      if (path === Method.authenticate) return respondWith(stream, Buffer.from(`\x12\x01${++state.logins}`));
      if (id === 2 && Number(token) <= state.forgotten)
        return rejectWith(stream, 16, 'etcdserver: invalid auth token');
      if (id === 1 && state.isHomeStarved && ++state.calls % 5 === 0) return;
      if (path === Method.moveLeader) state.leader = 1;
      respondWith(stream, Buffer.from([0x0a, 2, 0x10, id, 0x20, state.leader]));
    });
    return [`http://127.0.0.1:${await listen(server)}`];
  };
  const byRegion = { home: await start(1), away: await start(2) };
  const folder = await temporaryFolder();
  onTestFinished(folder.remove);
  const auth = { username: 'holdfast', passwordFile: join(folder.path, 'password') };
  await writeFile(auth.passwordFile, 'secret');
  const endpoints = Object.values(byRegion).flat();
  const store = openEtcdStore({ name: 's0', engine: 'etcd', weight: 1, endpoints, byRegion, auth });
  onTestFinished(() => store.close());
  return { state, leader: store.leader! };
}

it('logs in again when the leader has forgotten the token', async () => {
  const { state, leader } = await startMembers();
  expect(await leader.regions()).toEqual(['away']);
  state.forgotten = state.logins;
  setLimits({ leaderProbeWindowMs: 1, memberLateMs: 60_000 });
  await leader.moveTo('home');
  expect([await leader.regions(), state.logins]).toEqual([['home'], 2]);
});

it('leaves the leader where it is if the member at home stalls', async () => {
  const { state, leader } = await startMembers();
  state.isHomeStarved = true;
  await expect(leader.moveTo('home')).rejects.toThrow('no member in home responds steadily');
  expect(state.leader).toBe(2);
});

it('says why the leader cannot be reached', async () => {
  const { state, leader } = await startMembers();
  state.forgotten = Infinity;
  await expect(leader.regions()).rejects.toThrow(/the leader can't be reached .*invalid auth token/);
});
