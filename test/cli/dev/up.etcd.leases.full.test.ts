import { once } from 'node:events';
import { existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:net';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { isFree } from '../../../src/cli/dev/servers/ports.ts';
import { etcdMissing } from '../../servers/missing/etcd.ts';
import { temporaryFolder } from '../../../harness/servers/holdfast.ts';
import { redisMissing } from '../../servers/missing/redis.ts';
import { holdfast } from '../command.ts';
import { planPorts, Up } from './up.ts';
import { until } from '../../../harness/patience.ts';

describe.skipIf(etcdMissing)('holdfast up', () => {
  let folder: Awaited<ReturnType<typeof temporaryFolder>>;
  let up: Up | undefined;
  let port = 0;
  let url = '';

  beforeAll(async () => {
    folder = await temporaryFolder();
    port = await planPorts(folder.path);
    url = `http://127.0.0.1:${port}`;
  });

  afterAll(async () => {
    await up?.stop();
    await folder.remove();
  });

  async function start(more: readonly string[] = []): Promise<Up> {
    up = new Up(folder.path, port, more);
    await up.says(`holdfast listening on ${url}\n`);
    return up;
  }

  const headers = { 'content-type': 'application/json' };
  const acquire = (name: string) =>
    fetch(`${url}/v1/locks/${name}`, { method: 'POST', headers, body: JSON.stringify({ ttlMs: 600_000 }) });

  it('starts two etcd shards and the service, prints their addresses, and stops them all', async () => {
    const first = await start();
    expect(first.output).toMatch(/etcd \d+\.\d+\.\d+ .*\nshard s0: etcd on (\S+)\nshard s1: etcd on (\S+)\n/);
    expect((await acquire('kept')).status).toBe(201);
    const endpoints = [...first.output.matchAll(/etcd on (\S+)/g)].map((match) => match[1]);
    for (const endpoint of endpoints) expect((await fetch(`${endpoint}/health`)).status).toBe(200);
    expect(await first.stop()).toBe(0);
    for (const endpoint of endpoints) await expect(fetch(`${endpoint}/health`)).rejects.toThrow();
    const shards = readFileSync(join(folder.path, 'up', 'shards.yaml'), 'utf8');
    for (const endpoint of endpoints) expect(shards).toContain(endpoint);
  });

  it('keeps its shards and locks over a restart, and starts and stops a Redis for cached reads', async () => {
    const run = await start(redisMissing ? [] : ['--redis']);
    expect((await acquire('kept')).status).toBe(409);
    if (redisMissing) return void expect(await run.stop()).toBe(0);
    const port = Number(/Redis \S+ for cached reads: redis:\/\/127\.0\.0\.1:(\d+)\n/.exec(run.output)![1]);
    await run.says('cached reads are kept in Redis');
    await until(
      async () => {
        const response = await fetch(`${url}/v1/locks/kept?consistency=cached`);
        expect(await response.json()).toMatchObject({ held: true, source: 'cache' });
      },
      { timeout: 100_000 },
    );
    expect(await run.stop()).toBe(0);
    expect(await isFree(port)).toBe(true);
  });

  it('reports a server that dies', async () => {
    const run = await start();
    process.kill(await run.childWith(join('up', 's1')), 'SIGKILL');
    await run.says('ended: SIGKILL; its locks are unavailable');
    await run.stop();
    expect(run.output.match(/^.* \(pid \d+\) ended/gm)).toEqual([
      expect.stringContaining('etcd of shard s1'),
    ]);
  });

  it('names a recorded port that is now in use, and the file that records it', async () => {
    const plan = JSON.parse(readFileSync(join(folder.path, 'up', 'up.json'), 'utf8')) as {
      shards: { client: number }[];
    };
    const taken = plan.shards[1].client;
    const other = createServer().listen(taken, '127.0.0.1');
    await once(other, 'listening');
    const ran = await holdfast(['up', '--data', 'up', '--port', '0'], folder.path);
    other.close();
    expect(ran.code).toBe(69);
    expect(ran.stderr).toMatch(new RegExp(`\\nholdfast: port ${taken}, which s1 used .* in .*up\\.json\\n$`));
  });

  it('reports in one line that its folder can’t be written', async () => {
    writeFileSync(join(folder.path, 'file'), '');
    const ran = await holdfast(['up', '--data', 'file/up'], folder.path);
    expect([ran.code, ran.stderr]).toEqual([
      69,
      expect.stringMatching(/^holdfast: \S*file\/up can't be used: .*\n$/),
    ]);
  });

  it('rejects a different number of shards on the same folder', async () => {
    const ran = await holdfast(['up', '--shards', '3', '--data', 'up'], folder.path);
    expect(ran.code).toBe(78);
    expect(ran.stderr).toMatch(/^holdfast: --shards is 3; allowed: 2,.*\n$/);
    expect(existsSync(join(folder.path, 'up', 's2'))).toBe(false);
  });

  it('creates new shards if its folder is gone, and stops everything when its terminal is closed', async () => {
    rmSync(join(folder.path, 'up'), { recursive: true });
    const third = await start();
    const endpoints = [...third.output.matchAll(/etcd on (\S+)/g)].map((match) => match[1]);
    third.child.kill('SIGHUP');
    expect(await third.ended).toBe(0);
    for (const endpoint of endpoints) await expect(fetch(`${endpoint}/health`)).rejects.toThrow();
  });
});
