/** Old and new clients use one balancer, with the supplied configuration, in front of both versions. */
import { mkdtemp } from 'node:fs/promises';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { describe, expect, it, onTestFinished } from 'vitest';
import { provideProgram } from '../../../src/cli/dev/programs/table.ts';
import { Haproxy } from '../../../src/cli/dev/servers/haproxy.ts';
import { freePorts } from '../../../src/cli/dev/servers/ports.ts';
import { http } from '../../../src/client/http-link.ts';
import { Holdfast } from '../../../src/client/index.ts';
import { useFolder } from '../../folder.ts';
import { until } from '../../../harness/patience.ts';
import { startTestEtcd } from '../../../harness/servers/etcd.ts';
import { startHoldfast } from '../../../harness/servers/holdfast.ts';
import { etcdMissing } from '../../servers/missing/etcd.ts';
import { haproxyMissing } from '../../servers/missing/haproxy.ts';
import { releaseMissing } from '../../servers/missing/release.ts';
import { LATEST_RELEASE, provideRelease } from '../../../harness/servers/release.ts';

/** Returns the clients of both versions, with both transports. */
async function clientsOf(program: string, url: string): Promise<Holdfast[]> {
  const load = (file: string): Promise<{ Holdfast: typeof Holdfast; http: typeof http }> =>
    import(pathToFileURL(join(program, 'dist/client', file)).href);
  const released = { ...(await load('index.js')), ...(await load('http-link.js')) };
  const options = { url, timeoutMs: 60_000 };
  return [{ Holdfast, http }, released].flatMap((version) => [
    new version.Holdfast({ ...options, transport: version.http }),
    new version.Holdfast(options),
  ]);
}

describe.skipIf(etcdMissing || haproxyMissing || releaseMissing)('the previous release', () => {
  const folder = useFolder();

  it('shares a balancer and a lock with this version', async () => {
    const { path: program } = await provideRelease(LATEST_RELEASE);
    const etcd = await startTestEtcd();
    onTestFinished(() => etcd.stop());
    const backends = [];
    for (const [name, version] of Object.entries({ released: { program }, current: {} })) {
      const server = await startHoldfast({
        folder: await mkdtemp(join(folder, name)),
        etcd: [etcd.endpoints],
        ...version,
      });
      onTestFinished(() => server.kill());
      backends.push({ name, port: server.port, url: server.url });
    }
    const [port] = await freePorts(1);
    const binary = await provideProgram('haproxy');
    const haproxy = await Haproxy.start({ binary, folder, port, backends });
    onTestFinished(() => haproxy.stop());
    await passLockAround(await clientsOf(program, haproxy.url));
  });
});

async function passLockAround(clients: readonly Holdfast[]): Promise<void> {
  try {
    let lock = await clients[0].acquire('job', { ttlMs: 600_000 });
    for (const client of clients) {
      lock = await client.adopt(lock.detach());
      const waiting = client.acquire('job', { ttlMs: 600_000, waitMs: 120_000 });
      await until(async () => (await client.get('job')).queueLength === 1);
      expect((await client.list()).locks).toMatchObject([{ name: 'job' }]);
      await lock.renew();
      await lock.release();
      expect((await waiting).fencingToken).toBeGreaterThan(lock.fencingToken);
      lock = await waiting;
    }
    await lock.release();
  } finally {
    await Promise.all(clients.map((client) => client.close()));
  }
}
