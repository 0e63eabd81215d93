/** Tests links with TLS between a process with Node's HTTP server and one with the default. */
import { writeFileSync } from 'node:fs';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { etcdMissing } from '../../servers/missing/etcd.ts';
import { PROVISION_MS, startTestShards, type EtcdCluster } from '../../../harness/servers/etcd.ts';
import { spawnHoldfast, type HoldfastServer } from '../../../harness/servers/holdfast.ts';
import { call, fileOf, flags, folder, saveCertificate, servers } from '../certificates.ts';
import { until } from '../../../harness/patience.ts';

describe.skipIf(etcdMissing)('two processes with certificates', () => {
  let shards: EtcdCluster[] = [];
  const own: HoldfastServer[] = [];

  beforeAll(async () => {
    shards = await startTestShards([1]);
    writeFileSync(fileOf('cluster-key'), 'a secret of the cluster, for tests');
    for (const front of ['node', 'auto']) {
      // Each has a certificate of its own.
      await saveCertificate();
      const args = [...flags(), '--front', front, '--cluster-key', fileOf('cluster-key')];
      const server = await spawnHoldfast({
        folder: folder.path,
        etcd: shards.map(({ endpoints }) => endpoints),
        args,
      });
      own.push(server);
      servers.push(server);
      await server.listening();
      // Reload, so that the peer's proof must be bound to the new certificate.
      await saveCertificate();
      server.signal('SIGHUP');
      await until(() => expect(server.output).toContain('certificate reloaded'));
    }
  }, PROVISION_MS);
  afterAll(async () => {
    await Promise.all(own.map((server) => server.kill()));
    await Promise.all(shards.map((shard) => shard.stop()));
  });

  test('connect to each other with TLS, and forward requests', async () => {
    const owners = async (port: number): Promise<number> =>
      (await call(port, 'GET', '/v1/cluster')).body.shards[0].owners.length;
    await until(async () => expect(await owners(own[0].port)).toBe(2), {
      timeout: 30_000,
      interval: 100,
    });
    for (let i = 0; i < 20; i++) {
      const { status, body } = await call(own[0].port, 'POST', `/v1/locks/l${i}`, '{"owner":"me"}');
      expect(status).toBe(201);
      const seen = await call(own[1].port, 'GET', `/v1/locks/l${i}`);
      expect(seen.body.holders).toMatchObject([{ owner: 'me', fencingToken: body.fencingToken }]);
    }
    const { processes } = (await call(own[0].port, 'GET', '/v1/cluster')).body;
    expect(processes.map(({ link }: { link?: string }) => link)).toEqual([undefined, 'up']);
  });
});
