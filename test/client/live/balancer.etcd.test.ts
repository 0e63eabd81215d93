/** Two programs contend for one lock through a load balancer while its servers restart. */
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { provideProgram } from '../../../src/cli/dev/programs/table.ts';
import { Haproxy } from '../../../src/cli/dev/servers/haproxy.ts';
import { freePorts } from '../../../src/cli/dev/servers/ports.ts';
import { etcdMissing } from '../../servers/missing/etcd.ts';
import { PROVISION_MS, startTestEtcd, type EtcdCluster } from '../../servers/etcd.ts';
import { haproxyMissing } from '../../servers/missing/haproxy.ts';
import { temporaryFolder } from '../../servers/holdfast.ts';
import { Processes } from '../../servers/processes.ts';
import { Pair } from './pair.ts';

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
