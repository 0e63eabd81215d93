/** The audit log of a real process, which is killed under load. */
import { spawnSync } from 'node:child_process';
import { cpSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { open as openLmdb } from 'lmdb';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { holdfast } from '../../cli/command.ts';
import { HttpClient } from '../../e2e/http.ts';
import {
  type HoldfastServer,
  pause,
  spawnHoldfast,
  startHoldfast,
  temporaryFolder,
} from '../../../harness/servers/holdfast.ts';
import { until } from '../../../harness/patience.ts';

const ARGS = ['--audit', 'audit'];
const DAY_MS = 86_400_000;

let folder: Awaited<ReturnType<typeof temporaryFolder>>;
beforeAll(async () => {
  folder = await temporaryFolder();
});
afterAll(() => folder.remove());

/** Acquires locks and releases most of them. Kills the server partway through. */
async function killUnderLoad(server: HoldfastServer): Promise<void> {
  let granted = 0;
  const one = async (i: number): Promise<void> => {
    const http = new HttpClient(server.url);
    for (let n = 0; server.isRunning; n++) {
      const name = `load-${i}-${n % 50}`;
      const taken = await http.acquire(name, { ttlMs: 600_000 }).catch(() => undefined);
      if (taken?.status !== 201) continue;
      if (++granted === 100) server.signal('SIGKILL');
      if (n % 3 > 0) await http.release(name, taken.body.lockToken).catch(() => undefined);
    }
  };
  await Promise.all(Array.from({ length: 8 }, (_, i) => one(i)));
  await server.ended;
}

function verify(url: string, log: string): ReturnType<typeof holdfast> {
  return holdfast(['audit', 'verify', '--url', url, '--audit', log], folder.path);
}

async function metricOfLog({ url }: HoldfastServer, name: string): Promise<number> {
  const metrics = await (await fetch(`${url}/metrics`)).text();
  return Number(new RegExp(`^${name}\\{stage="log"\\} (.+)$`, 'm').exec(metrics)![1]);
}

/** Returns the arguments of Node that shift the wall clock of a server in this folder. */
function stepClock(path: string, days: number): string[] {
  writeFileSync(join(path, 'step.cjs'), `const { now } = Date; Date.now = () => now() + ${days * DAY_MS};`);
  return ['--require', './step.cjs'];
}

it.for(['an older copy', 'a run without it'])(
  'a log that is behind after %s cannot tell',
  async (loss, { onTestFinished }) => {
    const own = join(folder.path, loss);
    mkdirSync(own);
    const serve = async (args: string[]): Promise<HoldfastServer> => {
      const server = await startHoldfast({ folder: own, args });
      onTestFinished(() => server.kill());
      return server;
    };
    /** Returns a time at which the lock was held. */
    const hold = async ({ url }: HoldfastServer): Promise<string> => {
      const http = new HttpClient(url);
      const { body } = await http.acquire('deploy', { ttlMs: 600_000 });
      const time = new Date(Date.now() + 1).toISOString();
      await pause(5);
      await http.release('deploy', body.lockToken);
      return time;
    };
    let server = await serve(ARGS);
    const known = await hold(server);
    await server.stop();
    cpSync(join(own, 'audit'), join(own, 'copy'), { recursive: true });
    server = await serve(loss === 'an older copy' ? ARGS : []);
    const missed = await hold(server);
    await server.stop();
    // The shard drops the events that the log has read.
    if (loss === 'an older copy') await (await serve(ARGS)).stop();
    server = await serve(['--audit', 'copy']);
    const run = (...args: string[]) => holdfast(['audit', ...args, '--url', server.url], own);
    expect(await run('history', 'deploy', '--at', missed)).toMatchObject({
      code: 69,
      stderr: expect.stringContaining('an older copy'),
    });
    expect(await run('history', 'deploy', '--at', known)).toMatchObject({ code: 0 });
    expect(await run('verify', '--audit', 'copy')).toMatchObject({
      code: 1,
      stdout: expect.stringContaining('no events of'),
    });
  },
);

it('a second process is turned away from a log', async ({ onTestFinished }) => {
  const [first, second] = ['first', 'second'].map((name) => join(folder.path, name));
  mkdirSync(first);
  const args = ['--audit', join(folder.path, 'shared')];
  await (await startHoldfast({ folder: first, args })).stop();
  // The copy is the same cluster, as processes with shards in etcd would be.
  cpSync(first, second, { recursive: true });
  const server = await startHoldfast({ folder: first, args });
  onTestFinished(() => server.kill());
  const other = await spawnHoldfast({ folder: second, args });
  onTestFinished(() => other.kill());
  expect([(await other.ended).code, other.output]).toEqual([
    78,
    expect.stringContaining('in use by another'),
  ]);
});

describe('one process with embedded shards', () => {
  let server: HoldfastServer;
  afterAll(() => server?.stop());

  it('reports who held a lock when, even after kill -9 under load', async () => {
    server = await startHoldfast({ folder: folder.path, args: ARGS });
    const { port, url } = server;
    const http = new HttpClient(url);
    const { lockToken } = (await http.acquire('deploy', { owner: 'web-1' })).body;
    await http.release('deploy', lockToken);
    await http.acquire('deploy', { owner: 'web-2', ttlMs: 600_000 });
    await killUnderLoad(server);
    server = await startHoldfast({ folder: folder.path, args: ARGS, port });
    await http.call('DELETE', '/v1/locks/deploy?force=true&reason=gone');
    const { body } = await http.call('GET', '/v1/locks/deploy/history');
    expect(body.name).toBe('deploy');
    expect(
      body.events.map((one: Record<string, unknown>) => [one['event'], one['owner'], one['why']]),
    ).toEqual([
      ['forced', 'web-2', 'gone'],
      ['granted', 'web-2', undefined],
      ['released', 'web-1', undefined],
      ['granted', 'web-1', undefined],
    ]);
    for (const { address } of body.events) expect(address).toBe('127.0.0.1');
    const verified = await verify(url, join(folder.path, 'audit'));
    expect(verified).toMatchObject({ code: 0, stderr: '' });
    expect(verified.stdout).toMatch(/^\d{3,} events of \d+ slots: nothing is missing/);
  });

  it('explains what is wrong with a query', async () => {
    const http = new HttpClient(server.url);
    for (const query of ['from=yesterday', 'limit=0', 'cursor=x', 'at=1']) {
      const { status, body } = await http.call('GET', `/v1/locks/deploy/history?${query}`);
      expect([status, body.errors[0].pointer]).toEqual([400, `query/${query.split('=')[0]}`]);
    }
    expect((await http.call('GET', '/v1/audit')).body.errors[0].pointer).toBe('query/principal');
  });
});

describe.concurrent('a process with an audit log', () => {
  const WAIT = { timeout: 100_000, interval: 50 };

  function subfolder(name: string): string {
    const path = join(folder.path, name);
    mkdirSync(path);
    return path;
  }

  it('knows holders whose grants it has deleted, and does not load the Kafka client', async ({
    onTestFinished,
  }) => {
    const own = subfolder('old');
    const args = [...ARGS, '--audit-days', '7', '--workers', '1'];
    let server = await startHoldfast({ folder: own, args });
    onTestFinished(() => server.kill());
    const http = new HttpClient(server.url);
    const ttlMs = 3_600_000;
    for (const name of ['leader', 'quiet']) await http.acquire(name, { owner: 'first', ttlMs });
    await http.acquire('readers', { owner: 'first', mode: 'shared', ttlMs });
    await server.stop();
    const db = openLmdb({
      path: join(own, 'audit'),
      noSubdir: false,
      encoding: 'json',
      keyEncoding: 'binary',
    });
    await db.put(Buffer.from('s'), { ...db.get(Buffer.from('s')), ranMs: 9 * DAY_MS });
    await db.close();
    const loads = join(own, 'loads');
    // Each thread lists its CommonJS modules. The Kafka client depends on one: ajv.
    const spy = `process.on('exit', () => require('fs').appendFileSync('loads', Object.keys(require.cache).join()));`;
    writeFileSync(join(own, 'spy.cjs'), spy);
    server = await startHoldfast({
      folder: own,
      args,
      port: server.port,
      nodeArgs: ['--require', './spy.cjs'],
    });
    await http.acquire('leader', { owner: 'second', waitMs: 50 });
    await http.acquire('readers', { owner: 'second', mode: 'shared', ttlMs });
    const at = new Date().toISOString();
    const ask = (name: string, ...more: string[]): ReturnType<typeof holdfast> =>
      holdfast(['audit', 'history', name, '--at', at, '--url', server.url, ...more], own);
    const [leader, readers, quiet, verified] = await Promise.all([
      ask('leader', '--json'),
      ask('readers', '--from', at),
      ask('quiet'),
      verify(server.url, join(own, 'audit')),
    ]);
    expect(JSON.parse(leader.stdout)).toMatchObject({
      holders: [{ claim: { owner: 'first' } }],
      complete: true,
    });
    expect(readers).toMatchObject({
      code: 0,
      stdout: expect.stringMatching(/granted.*second.*\n\theld.*first/),
    });
    expect(quiet).toMatchObject({
      code: 69,
      stdout: '',
      stderr: expect.stringContaining('cannot tell who held'),
    });
    expect(verified).toMatchObject({
      code: 0,
      stdout: expect.stringContaining('retention has deleted the events before'),
    });
    await server.stop();
    expect(server.output).toMatch(/deleted the oldest events of the audit log.*audit-days/);
    expect(readFileSync(loads, 'utf8')).toMatch(/lmdb/);
    expect(readFileSync(loads, 'utf8')).not.toMatch(/\bajv\b/);
  });

  it('keeps all events when its wall clock is wrong in one of its runs', async ({ onTestFinished }) => {
    const own = subfolder('steps');
    const steps = [-40, 0, 40, 0];
    for (const [run, days] of steps.entries()) {
      const args = [...ARGS, '--workers', '1'];
      const server = await startHoldfast({ folder: own, args, nodeArgs: stepClock(own, days) });
      onTestFinished(() => server.kill());
      const http = new HttpClient(server.url);
      await http.release('job', (await http.acquire('job', {})).body.lockToken);
      expect((await http.call('GET', '/v1/locks/job/history')).body.events).toHaveLength(2 * (run + 1));
      await server.stop();
    }
  });

  it('reports events that are overdue after a downtime', async ({ onTestFinished }) => {
    const own = subfolder('overdue');
    const args = [...ARGS, '--audit-days', '7', '--workers', '1'];
    let server = await startHoldfast({ folder: own, args });
    onTestFinished(() => server.kill());
    const overdueDays = async (): Promise<number> =>
      Math.round((1_000 * (await metricOfLog(server, 'holdfast_audit_overdue_seconds'))) / DAY_MS);
    const http = new HttpClient(server.url);
    await http.acquire('job');
    expect((await http.call('GET', '/v1/locks/job/history')).body.events).toHaveLength(1);
    expect(await overdueDays()).toBe(0);
    await server.stop();
    server = await startHoldfast({ folder: own, args, nodeArgs: stepClock(own, 10) });
    expect(await overdueDays()).toBe(3);
    await until(() => server.output.includes('audit events are kept longer than configured'), WAIT);
  });

  it('responds to history requests on a full disk, and recovers', async ({ skip, onTestFinished }) => {
    const own = subfolder('full');
    const disk = subfolder('disk');
    if (spawnSync('mount', ['-t', 'tmpfs', '-o', 'size=2m', 'tmpfs', disk]).status !== 0)
      skip('this user can make no file system');
    onTestFinished(() => void spawnSync('umount', ['--lazy', disk]));
    const args = ['--audit', join(disk, 'audit'), '--workers', '1', '--log', 'json'];
    const server = await startHoldfast({ folder: own, args });
    onTestFinished(() => server.kill());
    const http = new HttpClient(server.url);
    const stuckSeconds = (): Promise<number> => metricOfLog(server, 'holdfast_audit_stuck_seconds');
    expect(() => writeFileSync(join(disk, 'other'), new Uint8Array(4 * 1024 * 1024))).toThrow('ENOSPC');
    // The second event makes the follower retry, which a query must not wait for.
    for (const name of ['first', 'second']) {
      await http.acquire(name, {});
      await until(async () => {
        const { status, body } = await http.call('GET', `/v1/locks/${name}/history`);
        expect([status, body.detail]).toEqual([503, expect.stringContaining('No space left on device')]);
      }, WAIT);
    }
    expect(await stuckSeconds()).toBeGreaterThan(0);
    rmSync(join(disk, 'other'));
    await until(async () => {
      const { body } = await http.call('GET', '/v1/locks/second/history');
      expect(body.events).toMatchObject([{ event: 'granted' }]);
      expect(await stuckSeconds()).toBe(0);
    }, WAIT);
    const lines = server.output.trim().split('\n');
    expect(lines.filter((line) => !line.startsWith('{'))).toEqual([]);
    expect(lines.filter((line) => line.includes('No space left'))).toHaveLength(1);
  });
});

it('runs the commands that read many pages under a rate limit', async () => {
  const own = await temporaryFolder();
  let server = await startHoldfast({ folder: own.path, args: ARGS });
  try {
    const http = new HttpClient(server.url);
    const batch = (ops: object[]): Promise<unknown> => http.call('POST', '/v1/batch', { body: { ops } });
    const { lockToken, fencingToken } = (await http.acquire('hot', { ttlMs: 600_000 })).body;
    const [granted] = (await http.call('GET', '/v1/locks/hot/history')).body.events;
    await until(() => Date.now() > Date.parse(granted.time) + 1);
    await http.release('hot', lockToken);
    await until(() => Date.now() > Date.parse(granted.time) + 1_000);
    for (let i = 0; i < 4; i++) {
      const claims = Array.from({ length: 250 }, () => ({ name: 'hot', lockToken: crypto.randomUUID() }));
      await batch(claims.flatMap((claim) => ['acquire', 'release'].map((op) => ({ op, ...claim }))));
      await batch(
        Array.from({ length: 1_000 }, (_, n) => ({ op: 'acquire', name: `${i}-${n}`, ttlMs: 600_000 })),
      );
    }
    await server.stop();
    server = await startHoldfast({ folder: own.path, args: [...ARGS, '--rate-limit', '3'] });
    const run = async (...args: string[]): Promise<any> => {
      const { code, stdout, stderr } = await holdfast([...args, '--json', '--url', server.url], own.path);
      expect([code, stderr]).toEqual([0, '']);
      return JSON.parse(stdout);
    };
    expect(await run('audit', 'history', 'hot', '--at', granted.time)).toMatchObject({
      holders: [{ granted: { fencingToken }, ended: { event: 'released' } }],
    });
    expect((await run('ls')).locks).toHaveLength(4_000);
    expect((await run('audit', 'verify', '--audit', 'audit')).problems).toEqual([]);
  } finally {
    await server.stop();
    await own.remove();
  }
});
