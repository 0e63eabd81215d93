/** Tests that the process logs why it cannot start, or cannot start yet. */
import { spawn } from 'node:child_process';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { freePorts } from '../../../src/cli/dev/servers/ports.ts';
import { etcdMissing } from '../../servers/missing/etcd.ts';
import { PROVISION_MS } from '../../../harness/servers/etcd.ts';
import { ROOT, temporaryFolder } from '../../../harness/servers/holdfast.ts';
import { TEST_FRONT } from '../../../harness/servers/front.ts';
import { holdfast } from '../../cli/command.ts';
import { HttpClient } from '../http.ts';
import { Stage } from '../stores.ts';
import { until } from '../../../harness/patience.ts';

describe.skipIf(etcdMissing)('a start', () => {
  const stage = new Stage('etcd', [1]);
  beforeAll(() => stage.open(), PROVISION_MS);
  afterAll(() => stage.close());

  /** Starts the process on these shards, given as one list of endpoints each. */
  async function startOn(...shards: (readonly string[])[]) {
    const lines = shards.map(
      (endpoints, i) =>
        `  - {name: s${i}, engine: etcd, endpoints: ${JSON.stringify(endpoints)}, weight: 1}\n`,
    );
    const path = join(stage.folder, 'these.yaml');
    await writeFile(path, `slots: 4096\nshards:\n${lines.join('')}`);
    return stage.spawn({ args: ['--shards', path] });
  }

  test('rejects one etcd under two names before it writes anything', async () => {
    const [there] = stage.etcd[0].endpoints;
    const server = await startOn([there], [there.replace('127.0.0.1', 'localhost')]);
    expect((await server.ended).code).toBe(78);
    expect(server.output.trim().split('\n')).toHaveLength(1);
    expect(server.output).toMatch(/shards s0 and s1 are the same etcd cluster/);
    // The same etcd without the other shard is still its own cluster.
    await stage.start();
    await stage.server.stop();
  });

  test('that waits for a shard is alive but not ready, and logs the reason once', async () => {
    const [closed] = await freePorts(1);
    const nobody = `http://127.0.0.1:${closed}`;
    const server = await startOn([nobody, 'http://nowhere.invalid:2379']);
    const http = new HttpClient(server.url);
    const reason = 'connection refused, host name not found';
    await until(
      async () => {
        expect(await http.call('GET', '/readyz')).toMatchObject({
          status: 503,
          body: { ready: false, shards: [{ name: 's0', up: false, reason }] },
        });
      },
      { interval: 100 },
    );
    expect((await http.call('GET', '/healthz')).status).toBe(200);
    const rejected = await http.acquire('early');
    expect(rejected).toMatchObject({ status: 503, body: { code: 'shard_unavailable' } });
    expect(rejected.body.detail).toContain(reason);
    const line = `s0 can't be used: ${nobody}: connection refused; http://nowhere.invalid:2379: host name not found`;
    expect(server.output.split(line)).toHaveLength(2);
    expect(server.output).not.toContain('listening');
    server.signal('SIGTERM');
    expect((await server.ended).code).toBe(143);
  });
});

test.each(['pretty', 'json'])('the service goes on when nobody reads its output (%s)', async (log) => {
  const folder = await temporaryFolder();
  const [port] = await freePorts(1);
  const flags = ['--port', String(port), '--data', join(folder.path, 'data'), '--log', log];
  const child = spawn(process.execPath, [
    join(ROOT, 'dist/cli/main.js'),
    'serve',
    '--front',
    TEST_FRONT,
    ...flags,
  ]);
  const ended = new Promise((resolve) => child.once('exit', resolve));
  child.stdout.destroy();
  child.stderr.destroy();
  try {
    const http = new HttpClient(`http://127.0.0.1:${port}`);
    const isServing = async (): Promise<void> => {
      expect(child.exitCode, 'its exit code').toBeNull();
      expect(await http.call('GET', '/v1/locks/unread')).toMatchObject({ status: 200 });
    };
    await until(isServing, { interval: 100 });
    // The "listening" line is written shortly after the first response.
    for (let i = 0; i < 10; i++) {
      await sleep(100);
      await isServing();
    }
    child.kill('SIGTERM');
    expect(await ended).toBe(0);
  } finally {
    child.kill('SIGKILL');
    await folder.remove();
  }
});

describe.skipIf(etcdMissing)('--join-only', () => {
  const stage = new Stage('etcd', [1]);
  beforeAll(() => stage.open(), PROVISION_MS);
  afterAll(() => stage.close());

  async function shardsFileOf(endpoints: readonly string[]): Promise<string> {
    const path = join(stage.folder, 'joined.yaml');
    await writeFile(path, JSON.stringify({ shards: [{ name: 's0', engine: 'etcd', endpoints }] }));
    return path;
  }

  const init = (...flags: string[]) =>
    holdfast(['shards', 'init', '--json', ...flags], stage.folder, { HOLDFAST_DATA: 'other' });

  test('waits on empty shards until holdfast shards init has created the cluster', async () => {
    const shards = await shardsFileOf(stage.etcd[0].endpoints);
    const server = await stage.spawn({ args: ['--join-only', '--shards', shards] });
    const http = new HttpClient(server.url);
    await until(() => expect(server.output).toContain('run holdfast shards init'));
    expect((await http.acquire('early')).status).toBe(503);
    const created = await init('--shards', shards);
    expect(created).toMatchObject({ code: 0, stdout: expect.stringMatching(/"cluster": ?"[\da-f]{16}"/) });
    await server.serving();
    expect((await http.acquire('held', { ttlMs: 600_000 })).status).toBe(201);
    expect(await init('--shards', shards)).toEqual(created);
    expect((await http.acquire('held')).status).toBe(409);
  });

  test('holdfast shards init names what it lacks', async () => {
    const [closed] = await freePorts(1);
    const unreachable = await init('--shards', await shardsFileOf([`http://127.0.0.1:${closed}`]));
    expect(unreachable).toMatchObject({ code: 69, stderr: expect.stringContaining('shard s0: ') });
    expect(await init()).toMatchObject({ code: 64, stderr: expect.stringContaining('etcd shards') });
  });
});
