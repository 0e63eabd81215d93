/** The supplied HAProxy configuration, in front of servers that restart or belong to another cluster. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test, vi } from 'vitest';
import { provideProgram } from '../../../src/cli/dev/programs/table.ts';
import { Haproxy } from '../../../src/cli/dev/servers/haproxy.ts';
import { freePorts } from '../../../src/cli/dev/servers/ports.ts';
import { etcdMissing } from '../../servers/missing/etcd.ts';
import { PROVISION_MS, startTestEtcd, type EtcdCluster } from '../../../harness/servers/etcd.ts';
import { haproxyMissing } from '../../servers/missing/haproxy.ts';
import { startHoldfast, temporaryFolder } from '../../../harness/servers/holdfast.ts';
import { Processes } from '../../../harness/servers/processes.ts';
import { until } from '../../../harness/patience.ts';
import { Pair } from './pair.ts';

async function clusterAt(url: string): Promise<string> {
  return (await fetch(`${url}/healthz`)).headers.get('holdfast-cluster')!;
}

describe.skipIf(etcdMissing || haproxyMissing)('behind a load balancer', () => {
  let folder: Awaited<ReturnType<typeof temporaryFolder>>;
  let etcd: EtcdCluster;
  let processes: Processes;
  let haproxy: Haproxy;

  beforeAll(async () => {
    folder = await temporaryFolder();
    etcd = await startTestEtcd();
    processes = await Processes.start({ count: 2, etcd: [etcd.endpoints], folder: folder.path });
    const [port] = await freePorts(1);
    const binary = await provideProgram('haproxy');
    haproxy = await Haproxy.start({ binary, folder: folder.path, port, backends: processes.places });
  }, PROVISION_MS);

  afterAll(async () => {
    await processes?.kill();
    await haproxy?.stop();
    await etcd?.stop();
    await folder?.remove();
  });

  test.for([false, true])('another cluster gets no requests (pinned: %s)', async (isPinned, context) => {
    const { path, remove } = await temporaryFolder();
    context.onTestFinished(remove);
    const embedded = await startHoldfast({ folder: path });
    context.onTestFinished(() => embedded.kill());
    // Only the id can keep a cluster on etcd out, and it also admits one with embedded shards.
    const [own, stray] = isPinned ? [embedded, processes.places[0]] : [processes.places[0], embedded];
    const cluster = await clusterAt(own.url);
    const backends = Object.entries({ own, stray }).map(([name, { port }]) => ({ name, port }));
    const [port] = await freePorts(1);
    const binary = await provideProgram('haproxy');
    vi.stubEnv('HOLDFAST_CLUSTER_ID', isPinned ? cluster : undefined);
    const balancer = await Haproxy.start({ binary, folder: path, port, backends }).finally(vi.unstubAllEnvs);
    context.onTestFinished(() => balancer.stop());
    await until(() => readFileSync(join(path, 'haproxy.log'), 'utf8').includes('processes/stray is DOWN'));
    for (let i = 0; i < 6; i++) expect(await clusterAt(balancer.url)).toBe(cluster);
  });

  test('a rolling restart of two servers causes a pause, never two holders', async ({ onTestFinished }) => {
    const pair = new Pair('restarts', [haproxy.url, haproxy.url]);
    onTestFinished(() => pair.stop());
    for (const place of processes.places) {
      await place.stop();
      await place.start();
      await pair.expectWell();
    }
    expect(pair.both.flatMap(({ failures }) => failures)).toEqual([]);
  });
});
