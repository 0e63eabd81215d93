/** `holdfast shards restore` with embedded shards. The tests share one backup, and build on each other. */
import {
  appendFileSync,
  chownSync,
  cpSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { Holdfast } from '../../../src/client/index.ts';
import { HttpClient } from '../../e2e/http.ts';
import { type HoldfastServer, spawnHoldfast, startHoldfast } from '../../../harness/servers/holdfast.ts';
import { holdfast, type Ran } from '../command.ts';
import { acquireAll, expectRestored, type Result } from './locks.ts';
import { until } from '../../../harness/patience.ts';
import { useFolder } from '../../folder.ts';
import { prepareTwoShards } from '../../two-shards.ts';

/** Only root can give files away. */
const OWNER = process.geteuid!() || 65_534;

const folder = useFolder();
let server: HoldfastServer;
let lost: Result[];
const options = (...args: string[]) => ({ folder, args: ['--workers', '1', ...args] });
const at = (...parts: string[]): string => join(folder, ...parts);
const run = (words: string, env = {}): Promise<Ran> =>
  holdfast(words.split(' '), folder, { HOLDFAST_URL: server.url, ...env });
const restore = (words: string, env = {}): Promise<Ran> =>
  run(`shards restore ${words} --longest-ttl 1s --accept-two-holders`, env);
const failure = (code: number, message: RegExp): object => ({ code, stderr: expect.stringMatching(message) });

/** Returns the environment of a command whose wall clock shows this date. */
function clockAt(date: string): object {
  writeFileSync(at('clock.cjs'), `Date.now = () => ${Date.parse(date)};`);
  return { NODE_OPTIONS: `--require ${JSON.stringify(at('clock.cjs'))}` };
}

beforeAll(async () => {
  mkdirSync(at('data'));
  chownSync(at('data'), OWNER, process.getegid!());
  prepareTwoShards(at('data'));
  server = await startHoldfast(options());
  await acquireAll(server, 'kept');
  expect(await run('shards backup saved')).toMatchObject({ code: 0 });
  lost = await acquireAll(server, 'lost');
});
afterAll(() => server.kill());

it('changes nothing beside a running process, or with a doubtful backup', async () => {
  for (const name of ['damaged', 'edited', 'partial']) cpSync(at('saved'), at(name), { recursive: true });
  appendFileSync(at('damaged', 's1', 'data.mdb'), 'x');
  appendFileSync(at('edited', 'manifest.json'), ' ');
  rmSync(at('partial', 'SHA256SUMS'));
  const before = readdirSync(at('data'));
  const cases = [
    [restore('saved'), 69, /stop the running process/],
    [restore('damaged'), 65, /s1\/data.mdb does not match its checksum/],
    [restore('edited'), 65, /manifest.json does not match/],
    [restore('partial'), 65, /SHA256SUMS is missing/],
    [restore('nowhere'), 66, /has no manifest.json/],
    [restore('saved --data saved'), 64, /contains the backup/],
    [restore('saved', { HOLDFAST_CLUSTER_ID: '0'.repeat(16) }), 65, /the settings expect cluster 0/],
    [restore('saved', clockAt('2300-01-01')), 69, /the clock shows 2300/],
    [run('shards restore saved'), 64, /--longest-ttl/],
  ] as const;
  for (const [ran, code, message] of cases) expect(await ran).toMatchObject(failure(code, message));
  expect(readdirSync(at('data'))).toEqual(before);
});

it('rejects a --longest-ttl that the backup or the replaced data disproves', async () => {
  await new HttpClient(server.url).acquire('later', { ttlMs: 600_000, lockDelayMs: 60_000 });
  await server.kill();
  const before = readdirSync(at('data'));
  expect(await run('shards restore saved --data elsewhere --longest-ttl 599s')).toMatchObject(
    failure(65, /the backup of shard s0 has a claim .* --longest-ttl 600s or more/),
  );
  expect(await run('shards restore saved --longest-ttl 10m')).toMatchObject(
    failure(65, /the data that is replaced .* --longest-ttl 660s or more/),
  );
  expect(readdirSync(at('data'))).toEqual(before);
});

it('stays above the tokens that it replaces, also when it is run again', async () => {
  const highest = Math.max(...lost.map(({ fencingToken }) => fencingToken!));
  cpSync(at('data'), at('ahead'), { recursive: true });
  for (let i = 0; i < 2; i++) {
    const ran = await run(
      'shards restore saved --data ahead --longest-ttl 11m --json',
      clockAt('2001-01-01'),
    );
    expect(ran).toMatchObject({ code: 0 });
    expect(JSON.parse(ran.stdout).tokenFloor).toBeGreaterThan(highest);
  }
});

it('does not start over when the shards are gone, and restores with nothing but the backup', async () => {
  await server.kill();
  for (const name of ['s0', 's1']) rmSync(at('data', name), { recursive: true });
  server = await spawnHoldfast(options());
  expect((await server.ended).code).toBe(78);
  expect(server.output).toMatch(/are empty.*holdfast shards restore.*start over/);

  rmSync(at('data'), { recursive: true });
  const { cluster } = JSON.parse((await restore('saved --json')).stdout) as { cluster: string };
  server = await startHoldfast(options('--cluster-id', cluster, '--audit', 'audit'));
  lost = await expectRestored(server, lost);
});

it('carries 16-digit tokens through the protocols, the commands and the audit log', async () => {
  const client = new Holdfast({ url: server.url });
  const http = new HttpClient(server.url);
  await client.using('large', { ttlMs: 60_000 }, async ({ fencingToken }) => {
    expect(String(fencingToken)).toHaveLength(16);
    expect((await http.get('large')).body.holders).toMatchObject([{ fencingToken }]);
    expect(await client.verify('large', { fencingToken: fencingToken - 1 })).toMatchObject({
      current: false,
    });
    expect(await run(`verify large --fencing-token ${fencingToken}`)).toMatchObject({ code: 0 });
    await until(async () =>
      expect((await run('audit history large')).stdout).toContain(String(fencingToken)),
    );
  });
  await client.close();
});

const apply = (): ReturnType<HttpClient['call']> => {
  const shards = ['s0', 's1', 's2'].map((name) => ({ name, engine: 'embedded' }));
  return new HttpClient(server.url).call('POST', '/v1/shards/apply', { body: { shards, movesPerSecond: 1 } });
};

it('shards restored pauses a rebalance, because other shards may still have to be accepted', async () => {
  const restoreOf = async () =>
    Number((await fetch(`${server.url}/healthz`)).headers.get('holdfast-restore'));
  const afterFirst = await restoreOf();
  expect(afterFirst).toBeGreaterThan(0);
  expect((await apply()).status).toBe(200);
  expect((await run('shards restored s2 --unnoticed --longest-ttl 1s')).stdout).toContain('shards resume');
  expect(JSON.parse((await run('shards status --json')).stdout)).toMatchObject({ paused: true });
  expect(await restoreOf()).toBeGreaterThan(afterFirst);
});

it('keeps what it replaces, and raises the tokens again although the clock went back', async () => {
  await server.kill();
  writeFileSync(at('data', 's1', 'data.mdb'), 'damaged');
  cpSync(at('damaged'), at('data', 'restore.tmp'), { recursive: true });
  const ran = await restore('saved --json', clockAt('2001-01-01'));
  const { replaced, warnings } = JSON.parse(ran.stdout) as { replaced: string; warnings: string[] };
  expect(warnings).toEqual([
    expect.stringContaining("the replaced data of shard s1 can't be read"),
    expect.stringContaining('the clock is behind'),
  ]);
  expect(readFileSync(join(replaced, 's1', 'data.mdb'), 'utf8')).toBe('damaged');
  server = await startHoldfast(options());
  await expectRestored(server, lost);
});

it('rejects a shard that was left out of the restore', async () => {
  expect((await apply()).body.detail).toContain('shard s2 has outdated data');
});

it("leaves all files to the data folder's owner", async () => {
  await server.stop();
  const names = ['', ...readdirSync(at('data'), { recursive: true, encoding: 'utf8' })];
  // A killed process may leave a temporary position file.
  const lasting = names.filter((name) => !name.includes('.json.'));
  expect(lasting.filter((name) => statSync(at('data', name)).uid !== OWNER)).toEqual([]);
});
