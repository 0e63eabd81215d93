/** Tests the console's data in a cluster that runs every released version. */
import { mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { alertsOf, EarlierCounters, sizeOf } from '../../../../src/console/state/alerts.ts';
import type { ActivityHistory, Cluster, ClusterActivity } from '../../../../src/console/state/responses.ts';
import { HttpClient } from '../../../e2e/http.ts';
import { startTestEtcd } from '../../../../harness/servers/etcd.ts';
import {
  type HoldfastServer,
  ROOT,
  startHoldfast,
  temporaryFolder,
} from '../../../../harness/servers/holdfast.ts';
import { etcdMissing } from '../../../servers/missing/etcd.ts';
import { releaseMissing } from '../../../servers/missing/release.ts';
import { provideRelease, RELEASES } from '../../../../harness/servers/release.ts';
import { until } from '../../../../harness/patience.ts';

test.skipIf(etcdMissing || releaseMissing)(
  'history, health and sizes work beside older versions',
  async () => {
    const folder = await temporaryFolder();
    const etcd = await startTestEtcd();
    const servers: HoldfastServer[] = [];
    onTestFinished(async () => {
      await Promise.all(servers.map((server) => server.kill()));
      await etcd.stop();
      await folder.remove();
    });
    const releases = await Promise.all(RELEASES.map((release) => provideRelease(release)));
    for (const [i, program] of [...releases.map(({ path }) => path), ROOT].entries()) {
      const own = join(folder.path, String(i));
      await mkdir(own);
      servers.push(
        await startHoldfast({ etcd: [etcd.endpoints], folder: own, program, args: ['--workers', '1'] }),
      );
    }
    const http = new HttpClient(servers.at(-1)!.url);
    const get = async <T>(path: string): Promise<T> => (await http.call('GET', path)).body as T;
    await until(
      async () => {
        const cluster = await get<Cluster>('/v1/cluster');
        const idsOf = ({ port }: HoldfastServer): string[] =>
          cluster.processes.filter(({ address }) => address.endsWith(`:${port}`)).map(({ id }) => id);
        expect(cluster.processes).toHaveLength(servers.length);
        const history = await get<ActivityHistory>('/v1/activity/history');
        expect(history).toMatchObject({ missing: idsOf(servers[0]), withoutHistory: idsOf(servers[1]) });
        expect(history.steps).not.toEqual([]);

        const activity = new EarlierCounters().complete(
          await get<ClusterActivity>('/v1/activity?scope=cluster'),
        );
        expect(alertsOf(cluster, activity).map(({ alert }) => alert)).not.toContain('HoldfastDown');
        const size = sizeOf(activity.processes, 's0');
        expect(size?.bytesInUse).toBeGreaterThan(0);
        expect(size?.quotaBytes).toBeGreaterThan(size!.bytes);
      },
      { interval: 200 },
    );
  },
);
