/** `holdfast shards backup` with embedded shards, and a restore by hand with `shards restored`. */
import { cpSync, existsSync, readdirSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { type HoldfastServer, startHoldfast, spawnHoldfast } from '../../../harness/servers/holdfast.ts';
import { holdfast, type Ran } from '../command.ts';
import { acquireAll, expectRestored, statusesOf, underLoad, verifiedFiles } from './locks.ts';
import { until } from '../../../harness/patience.ts';
import { succeed } from '../../e2e/api/jobs.ts';
import { HttpClient } from '../../e2e/http.ts';
import { useFolder } from '../../folder.ts';
import { prepareTwoShards } from '../../two-shards.ts';

const folder = useFolder();
let server: HoldfastServer;
const options = () => ({ folder, args: ['--workers', '1'] });
const at = (...parts: string[]): string => join(folder, ...parts);
const shards = (words: string, env = {}): Promise<Ran> =>
  holdfast(['shards', ...words.split(' ')], folder, env);

beforeAll(async () => {
  prepareTwoShards(at('data'));
  server = await startHoldfast(options());
});
afterAll(() => server.kill());

it('explains what it needs, and leaves no folder behind', async () => {
  writeFileSync(at('one.yaml'), 'shards: [{name: s0, engine: embedded}]');
  const cases = [
    [`backup no --url ${server.url}`, 64, /not through --url.*--shards FILE.*--data FOLDER/],
    [`defrag --url ${server.url}`, 64, /not through --url/],
    ['backup data', 64, /is not empty/],
    ['backup no1 --shard s9', 64, /allowed: s0, s1/],
    ['backup no2 --data elsewhere', 66, /elsewhere has no data to back up/],
    ['backup no3 --shards one.yaml', 65, /shard s1 belongs to the cluster/],
  ] as const;
  const results = await Promise.all(cases.map(([words]) => shards(words)));
  for (const [i, [, code, message]] of cases.entries())
    expect(results[i]).toMatchObject({ code, stderr: expect.stringMatching(message) });
  expect(readdirSync(folder).sort()).toEqual(['data', 'one.yaml']);
  expect(await shards('defrag')).toMatchObject({ code: 0, stdout: expect.stringContaining('s1: embedded') });
});

it('copies a serving folder; the copy grants nothing until it is accepted, and then higher tokens', async () => {
  expect(statusesOf(await acquireAll(server, 'kept'))).toEqual([201]);
  await succeed(new HttpClient(server.url), [['report', 'mon']]);
  const [ran, granted] = await underLoad(server, 'load', () => shards('backup live --data data --json'));
  expect(ran).toMatchObject({ code: 0, stderr: '' });
  expect(granted.length).toBeGreaterThan(0);
  expect(JSON.parse(ran.stdout)).toMatchObject({ shards: [{ name: 's0' }, { name: 's1' }] });
  expect(verifiedFiles(at('live'))).toEqual(['s0/data.mdb', 's1/data.mdb', 'manifest.json']);
  expect(statSync(at('live', 's0', 'data.mdb')).mode & 0o077).toBe(0);
  expect(readdirSync(at('data')).filter((name) => name.startsWith('backup'))).toEqual([]);
  const lost = await acquireAll(server, 'lost');
  expect(statusesOf(lost)).toEqual([201]);
  await server.kill();

  // Nothing is left that could reveal the restore.
  rmSync(at('data'), { recursive: true });
  for (const name of ['s0', 's1']) cpSync(at('live', name), at('data', name), { recursive: true });
  server = await spawnHoldfast(options());
  await until(() => expect(server.output).toContain('run: holdfast shards restored s1'));
  expect(statusesOf(await acquireAll(server, 'lost'))).toEqual([503]);
  for (const name of ['s0', 's1'])
    expect((await shards(`restored ${name} --longest-ttl 1s --url ${server.url}`)).code).toBe(0);
  await expectRestored(server, lost);
  const again = await new HttpClient(server.url).acquire('report', { firing: 'mon' });
  expect(again.body.code).toBe('already_succeeded');
});

it('follows the applied plan to a shard that the settings lack, also while the service is stopped', async () => {
  const lines = ['s0', 's1', 's2'].map((name) => ({
    name,
    engine: 'embedded',
    weight: Number(name !== 's2'),
  }));
  writeFileSync(at('three.yaml'), JSON.stringify({ shards: lines }));
  const applied = await shards(`apply --shards three.yaml --url ${server.url}`, {
    XDG_STATE_HOME: at('state'),
  });
  expect(applied).toMatchObject({ code: 0 });
  await server.stop();
  // A variable that only the server needs must not get in the way.
  expect(await shards('backup cold', { HOLDFAST_DATA: at('data'), HOLDFAST_PORT: 'x' })).toMatchObject({
    code: 0,
  });
  expect(verifiedFiles(at('cold'))).toContain('s2/data.mdb');
  expect(existsSync(at('cold', 'UNFINISHED'))).toBe(false);
});
