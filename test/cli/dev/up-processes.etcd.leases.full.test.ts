/**
 * Tests `holdfast up --processes 2`: two etcd shards, two processes, and the
 * real HAProxy in front of them.
 */
import { execFile } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { haproxyConfig } from '../../../src/cli/dev/servers/haproxy.ts';
import { BinarySocket, JsonSocket } from '../../../harness/sockets.ts';
import { type HttpResponse, HttpClient, lockPath } from '../../e2e/http.ts';
import { etcdMissing } from '../../servers/missing/etcd.ts';
import { haproxyMissing } from '../../servers/missing/haproxy.ts';
import { pause, ROOT, temporaryFolder } from '../../../harness/servers/holdfast.ts';
import { holdfast } from '../command.ts';
import { planPorts, Up } from './up.ts';
import { until } from '../../../harness/patience.ts';

const run = promisify(execFile);
const PROCESSES = 2;

describe('the configuration of HAProxy', () => {
  const template = readFileSync(join(ROOT, 'deploy/haproxy/haproxy.cfg'), 'utf8');

  it('is the one in deploy/, with other addresses', () => {
    const made = haproxyConfig(1234, [
      { name: 'a', port: 5001 },
      { name: 'b', port: 5002 },
    ]);
    expect(made.match(/^ +(bind|server) .*$/gm)).toEqual([
      '    bind 127.0.0.1:1234',
      '    server a 127.0.0.1:5001',
      '    server b 127.0.0.1:5002',
    ]);
    const rest = (text: string) => text.split('\n').filter((line) => !/^ +(bind|server) /.test(line));
    expect(rest(made).slice(1)).toEqual(rest(template));
  });

  it('uses TLS on both sides if there is a certificate', () => {
    const tls = { ca: "/it's/ca.pem", cert: '/a b/cert.pem', key: '/a b/cert.pem.key' };
    expect(haproxyConfig(1, [{ name: 'a', port: 2 }], tls).match(/^ +(bind|server) .*$/gm)).toEqual([
      "    bind 127.0.0.1:1 ssl crt '/a b/cert.pem' alpn http/1.1",
      "    server a 127.0.0.1:2 ssl verify required ca-file '/it'\\''s/ca.pem'",
    ]);
  });

  it('retries only requests that cannot have been executed', () => {
    expect(template.match(/^ +retry-on .*$/m)?.[0].trim()).toBe('retry-on conn-failure 503');
  });

  it.skipIf(haproxyMissing)('is valid to HAProxy', async () => {
    const haproxy = process.env['HOLDFAST_HAPROXY']!;
    await run(haproxy, ['-c', '-f', join(ROOT, 'deploy/haproxy/haproxy.cfg')]);
  });
});

describe.skipIf(etcdMissing || haproxyMissing)('holdfast up --processes', () => {
  let folder: Awaited<ReturnType<typeof temporaryFolder>>;
  let up: Up | undefined;
  let port = 0;
  let http: HttpClient;
  /** The token of a lock that outlives the processes. */
  let kept = '';

  beforeAll(async () => {
    folder = await temporaryFolder();
    port = await planPorts(folder.path);
    http = new HttpClient(`http://127.0.0.1:${port}`);
    await start();
  });

  afterAll(async () => {
    await up?.stop();
    await folder.remove();
  });

  async function start(): Promise<void> {
    up = new Up(folder.path, port, ['--processes', String(PROCESSES)]);
    await up.says(`holdfast listening on ${http.url}\n`);
  }

  const processes = () =>
    [...up!.output.matchAll(/^process (p\d): (\S+), pid (\d+)$/gm)].map(([, name, url, pid]) => {
      return { name, url, pid: Number(pid) };
    });

  /** Returns the number of slots that each process reports as its own. */
  const slotsOwned = () =>
    Promise.all(
      processes().map(async ({ url }) => {
        const text: string = (await new HttpClient(url).call('GET', '/metrics')).body;
        const counts = [...text.matchAll(/^holdfast_slots_owned\{.*\} (\d+)$/gm)];
        return counts.reduce((sum, [, count]) => sum + Number(count), 0);
      }),
    );

  /** Resolves once each process has its part of the slots. */
  const allServe = () =>
    until(
      async () => {
        const owned = await slotsOwned();
        expect(Math.min(...owned)).toBeGreaterThan(500);
        expect(owned.reduce((sum, count) => sum + count, 0)).toBe(4096);
      },
      { timeout: 100_000, interval: 200 },
    );

  /** Retries as a client would, since the killed process may have received the request. */
  async function acquireOnce(name: string): Promise<HttpResponse> {
    const request = { body: { ttlMs: 300_000 }, headers: { 'idempotency-key': `"${name}"` } };
    for (;;) {
      const response = await http.call('POST', lockPath(name), request).catch(() => undefined);
      if (response !== undefined && response.status < 500) return response;
      await pause(50);
    }
  }

  it('starts them, and all of them serve', async () => {
    expect(processes().map(({ name }) => name)).toEqual(['p0', 'p1']);
    await allServe();
  });

  it('serves a lock through HAProxy, over HTTP and both WebSockets', async () => {
    const url = `ws://127.0.0.1:${port}/v1/ws`;
    const taken = await http.acquire('job', { ttlMs: 60_000, owner: 'http' });
    expect(taken.status).toBe(201);
    const json = await JsonSocket.open(url);
    expect(await json.ask({ op: 'acquire', name: 'job' })).toMatchObject({ status: 409, code: 'lock_held' });
    const token = Buffer.from(taken.body.lockToken.replaceAll('-', ''), 'hex');
    const binary = await BinarySocket.open(url);
    expect(await binary.ask({ op: 'renew', name: 'job', token })).toMatchObject({
      status: 200,
      fencingToken: taken.body.fencingToken,
    });
    expect(await json.ask({ op: 'release', name: 'job', lockToken: taken.body.lockToken })).toMatchObject({
      status: 204,
    });
    // Any process must serve names of all slots.
    for (let i = 0; i < 60; i++) expect((await http.acquire(`any/${i}`)).status).toBe(201);
    json.close();
    binary.close();
  });

  it('hides the graceful stop of a process from HTTP clients', async () => {
    const [, second] = processes();
    let stopped = false;
    const statuses = new Map<number, number>();
    const client = async (number: number): Promise<void> => {
      for (let i = 0; !stopped; i++) {
        const { status } = await http.acquire(`drained/${number}/${i}`);
        statuses.set(status, (statuses.get(status) ?? 0) + 1);
      }
    };
    const clients = Array.from({ length: 12 }, (_, number) => client(number));
    /** Resolves once this many more locks were taken. */
    const taken = (more: number) => {
      const enough = (statuses.get(201) ?? 0) + more;
      return until(() => statuses.size > 1 || (statuses.get(201) ?? 0) >= enough, { timeout: 100_000 });
    };
    await taken(50);
    process.kill(second.pid, 'SIGTERM');
    await up!.says('process p1 (pid');
    await taken(50);
    stopped = true;
    await Promise.all(clients);
    expect(up!.output).toMatch(/process p1 \(pid \d+\) ended: exit 0; /);
    expect([...statuses.keys()]).toEqual([201]);
  });

  it('starts the process that ended again with the line it printed', async () => {
    const line = /ended: exit 0.*\n {2}(\S.*)$/m.exec(up!.output)![1];
    const child = execFile('/bin/sh', ['-c', `exec ${line}`], { cwd: folder.path });
    try {
      await allServe();
    } finally {
      child.kill('SIGTERM');
      await new Promise((resolve) => child.once('close', resolve));
    }
  });

  it('stops all processes, and has the same locks and ports after a restart', async () => {
    const before = processes();
    kept = (await http.acquire('kept', { ttlMs: 300_000 })).body.lockToken;
    expect(await up!.stop()).toBe(0);
    for (const { pid } of before) expect(() => process.kill(pid, 0)).toThrow();
    await start();
    expect(processes().map(({ url }) => url)).toEqual(before.map(({ url }) => url));
    expect((await http.acquire('kept')).status).toBe(409);
  });

  it('keeps serving after kill -9 of one process, and prints how to start it again', async () => {
    await allServe();
    const [first] = processes();
    process.kill(first.pid, 'SIGKILL');
    const names = Array.from({ length: 100 }, (_, i) => `after/${i}`);
    const responses = await Promise.all(names.map(acquireOnce));
    // 200 means that the killed process had already executed the request.
    for (const { status } of responses) expect([200, 201]).toContain(status);
    expect((await http.renew('kept', kept)).status).toBe(200);
    await until(() =>
      expect(up!.output).toMatch(/^process p0 \(pid \d+\) ended: SIGKILL; .*\n {2}\S.* serve --port \d+ /m),
    );
  });

  it('rejects a port that is in use, before anything is started', async () => {
    const ran = await holdfast(
      ['up', '--processes', '2', '--port', String(port), '--data', 'x'],
      folder.path,
    );
    expect(ran.code).toBe(69);
    expect(ran.stderr).toMatch(/^holdfast: cannot listen on 127\.0\.0\.1:\d+: the port is in use\n$/);
  });
});
