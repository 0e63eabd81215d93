import { once } from 'node:events';
import { chmod, mkdir, stat, writeFile } from 'node:fs/promises';
import { createServer } from 'node:net';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { PROVISION_MS } from '../../harness/servers/etcd.ts';
import { HttpClient } from './http.ts';
import { Stage } from './stores.ts';

describe('a failed start', () => {
  const stage = new Stage('embedded');
  beforeAll(() => stage.open(), PROVISION_MS);
  afterAll(() => stage.close());

  async function rejected(args: string[], env: Record<string, string> = {}) {
    const server = await stage.spawn({ args, env });
    const { code } = await server.ended;
    return { code, lines: server.output.trim().split('\n') };
  }

  test.each([
    ['a timeout', ['--request-timeout-ms', '5'], {}, /request-timeout-ms/],
    ['a log format', ['--log', 'xml'], {}, /log/],
    ['workers by environment', [], { HOLDFAST_WORKERS: 'many' }, /workers/i],
    ['a shards file that does not exist', ['--shards', 'nowhere.yaml'], {}, /nowhere\.yaml/],
    ['a host without keys', ['--host', '0.0.0.0'], {}, /host/],
  ])('%s: exit 78 and one line', async (_, args, env, words) => {
    const { code, lines } = await rejected(args, env as Record<string, string>);
    expect(lines).toHaveLength(1);
    expect(lines[0]).toMatch(words);
    expect(code).toBe(78);
  });

  test('a shards file with a mistake: exit 78, one line with file, setting, value', async () => {
    const path = join(stage.folder, 'wrong.yaml');
    await writeFile(path, 'slots: 4096\nshards:\n  - name: s0\n    engine: floppy\n');
    const { code, lines } = await rejected(['--shards', path]);
    expect([code, lines.length]).toEqual([78, 1]);
    expect(lines[0]).toMatch(/engine.*floppy.*etcd/);
  });

  test('a second process on the same embedded data is rejected, and the first keeps serving', async () => {
    await stage.start();
    const second = await stage.spawn();
    const { code } = await second.ended;
    expect(code).not.toBe(0);
    expect(second.output).toMatch(/data/);
    expect((await stage.http.acquire('alone')).status).toBe(201);
    await stage.server.stop();
  });

  test('a port that is in use causes an exit with one line that names the port', async () => {
    const taken = createServer().listen(0, '127.0.0.1');
    await once(taken, 'listening');
    const { port } = taken.address() as { port: number };
    const server = await stage.spawn({ port });
    const { code } = await server.ended;
    taken.close();
    expect(code).toBe(69);
    expect(server.output.trim().split('\n')).toHaveLength(1);
    expect(server.output).toMatch(new RegExp(`:${port}: the port is in use.*--port`));
  });

  test('flag beats environment beats file; the JSON log says that it listens', async () => {
    const file = join(stage.folder, 'holdfast.yaml');
    await writeFile(file, 'log: pretty\nrequest-timeout-ms: 3000\n');
    const server = await stage.start({
      args: ['--config', file, '--log', 'json'],
      env: { HOLDFAST_LOG: 'pretty' },
    });
    const line = server.output.split('\n').find((text) => text.includes('listening'))!;
    expect(JSON.parse(line)).toMatchObject({ msg: 'listening' });
    const { status } = await new HttpClient(server.url).call('GET', '/healthz');
    expect(status).toBe(200);
    expect((await server.stop()).code).toBe(0);
    expect(server.output).not.toContain('a cluster of its own');
  });

  test('settings for peers start no new cluster without --shards, and cause a warning in an old one', async () => {
    const key = join(stage.folder, 'cluster-key');
    await writeFile(key, 'k'.repeat(32), { mode: 0o600 });
    const args = ['--data', 'rebuilt', '--cluster-key', key];
    for (let start = 0; start < 2; start++) {
      const rejected = await stage.spawn({ args });
      await expect(rejected.listening()).rejects.toThrow();
      expect((await rejected.ended).code).toBe(78);
      expect(rejected.output).toContain('--cluster-key is set, but --shards is not');
    }
    await (await stage.start({ args: args.slice(0, 2) })).stop();
    const server = await stage.start({ args });
    await server.stop();
    expect(server.output).toMatch(/--cluster-key is set, but all shards are embedded.*--shards/);
  });

  test('other users cannot read a shard in a data folder that is open to them', async () => {
    const shard = join(stage.folder, 'open', 's0');
    await mkdir(join(stage.folder, 'open'), { mode: 0o755 });
    const modeAfterStart = async (): Promise<number> => {
      await (await stage.start({ args: ['--data', 'open'] })).stop();
      return (await stat(shard)).mode & 0o777;
    };
    expect(await modeAfterStart()).toBe(0o700);
    await chmod(shard, 0o755);
    expect(await modeAfterStart()).toBe(0o750);
  });
});
