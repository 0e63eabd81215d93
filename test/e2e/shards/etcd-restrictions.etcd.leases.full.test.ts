/** Runs the service on an etcd that limits what it may do: through a proxy, or with few rights. */
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, it, type TestContext } from 'vitest';
import { etcdMissing } from '../../servers/missing/etcd.ts';
import { startGrpcProxy, startTestEtcd } from '../../../harness/servers/etcd.ts';
import { type HoldfastServer, startHoldfast, temporaryFolder } from '../../../harness/servers/holdfast.ts';
import { until } from '../../../harness/patience.ts';

const PATIENT = { timeout: 60_000, interval: 200 };

async function post(url: string, body: object): Promise<Response> {
  return fetch(url, {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify(body),
  });
}

async function acquire({ url }: HoldfastServer, name: string): Promise<number> {
  return (await post(`${url}/v1/locks/${name}`, { ttlMs: 600_000 })).status;
}

async function metrics({ url }: HoldfastServer): Promise<string> {
  return (await fetch(`${url}/metrics`)).text();
}

async function serve(
  { onTestFinished }: TestContext,
  shard: (folder: string) => object,
): Promise<HoldfastServer> {
  const folder = await temporaryFolder();
  onTestFinished(folder.remove);
  const file = join(folder.path, 'shards.json');
  await writeFile(join(folder.path, 'password'), 'secret');
  await writeFile(
    file,
    JSON.stringify({ slots: 4096, shards: [{ name: 's0', engine: 'etcd', ...shard(folder.path) }] }),
  );
  const server = await startHoldfast({ folder: folder.path, args: ['--shards', file, '--workers', '1'] });
  onTestFinished(() => server.kill());
  return server;
}

describe.skipIf(etcdMissing).concurrent('the service', () => {
  it('behind grpc-proxy abandons an oversized commit, logs it, and keeps serving', async (context) => {
    const { expect, onTestFinished } = context;
    const cluster = await startTestEtcd();
    onTestFinished(() => cluster.stop());
    const proxy = await startGrpcProxy(cluster, ['--max-send-bytes=50000']);
    onTestFinished(proxy.stop);
    const server = await serve(context, () => ({ endpoints: [proxy.url] }));
    expect(await acquire(server, 'before')).toBe(201);
    const metadata = { text: 'x'.repeat(900) };
    const ops = Array.from({ length: 200 }, (_, i) => ({ op: 'acquire', name: `large-${i}`, metadata }));
    await post(`${server.url}/v1/batch`, { ops });
    let tries = 0;
    await until(async () => expect(await acquire(server, `after-${tries++}`)).toBe(201), PATIENT);
    await until(async () => expect(await acquire(server, 'before')).toBe(409), PATIENT);
    expect(server.output).toMatch(/ERROR.*a commit of \d+ bytes was rejected for its size.*larger than max/s);
    expect(await metrics(server)).toMatch(/^holdfast_commits_too_large_total\{shard="s0"\} [1-9]/m);
    expect(server.output).not.toMatch(/cannot renew a lease.*(context canceled|ended without)/);
  });

  it('serves as a user without the root role, and reports failing compaction until someone else compacts', async (context) => {
    const { expect, onTestFinished } = context;
    const cluster = await startTestEtcd({ settings: [['bcrypt-cost', '4']] });
    onTestFinished(() => cluster.stop());
    const etcd = (path: string, body: object) => post(`${cluster.endpoints[0]}/v3/auth/${path}`, body);
    for (const name of ['root', 'holdfast']) {
      await etcd('role/add', { name });
      await etcd('user/add', { name, password: 'secret' });
      await etcd('user/grant', { user: name, role: name });
    }
    const perm = { permType: 'READWRITE', key: btoa('holdfast/'), range_end: btoa('holdfast0') };
    await etcd('role/grant', { name: 'holdfast', perm });
    await etcd('enable', {});
    const auth = (folder: string) => ({ username: 'holdfast', passwordFile: join(folder, 'password') });
    const server = await serve(context, (folder) => ({ endpoints: cluster.endpoints, auth: auth(folder) }));
    expect(await acquire(server, 'job')).toBe(201);

    const login = await etcd('authenticate', { name: 'root', password: 'secret' });
    const { token } = (await login.json()) as { token: string };
    const failing = 'holdfast_background_task_failing{shard="s0",task="compaction"}';
    await until(async () => expect(await metrics(server)).toContain(`${failing} 1`), PATIENT);
    await until(() => expect(server.output).toContain('the history of this etcd is not compacted'), PATIENT);
    const compaction = { method: 'POST', headers: { authorization: token }, body: '{"revision":2}' };
    await fetch(`${cluster.endpoints[0]}/v3/kv/compaction`, compaction);
    await until(async () => expect(await metrics(server)).toContain(`${failing} 0`), PATIENT);
    // This user may not ask for a member's status on every version of etcd, which is no problem of the cluster.
    expect(await (await fetch(`${server.url}/v1/cluster`)).json()).toMatchObject({ problems: [] });
  });
});
