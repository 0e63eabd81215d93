/** Tests the console while one of two etcd shards is down. */
import { describe, expect, test } from 'vitest';
import { until } from '../../../harness/patience.ts';
import type { Cluster } from '../../../harness/servers/cluster.ts';
import { etcdMissing } from '../../servers/missing/etcd.ts';
import { succeed } from '../api/jobs.ts';
import { barriersOn } from './browser.ts';
import { useScene } from './scene.ts';

const JOBS = 40;

describe.skipIf(etcdMissing)('with a shard down', () => {
  let cluster: Cluster;
  const scene = useScene(async (started) => {
    cluster = started;
    await cluster.startShards(2);
    return cluster.startHoldfast();
  });

  test("every page names it, and the other shard's jobs are listed", async () => {
    const { http } = scene;
    await succeed(
      http,
      Array.from({ length: JOBS }, (_, i) => [`job-${i}`, 'today'] as const),
    );
    await cluster.shards[1].stop();
    await until(async () => (await http.call('GET', '/v1/cluster')).body.shards[1].state === 'down');
    expect((await http.call('GET', '/v1/jobs')).body).toMatchObject({
      code: 'shard_unavailable',
      detail: expect.stringContaining('s1'),
    });

    const page = await scene.open('#/jobs');
    await page.getByText('The jobs of shard s1 are not listed').waitFor();
    const listed = await page.getByRole('rowheader').count();
    expect([listed > 0, listed < JOBS]).toEqual([true, true]);
    expect(await barriersOn(page)).toEqual([]);
    for (const name of ['Locks', 'Contention', 'Shards', 'Access', 'Overview']) {
      await page.getByRole('navigation').getByRole('link', { name }).click();
      await page.getByRole('heading', { name, level: 1 }).waitFor();
      // The error of a listing may name the shard too.
      await page.getByRole('list', { name: 'What is wrong' }).getByText("Shard s1 can't be used").waitFor();
      expect(await page.locator('.state.good').count(), name).toBe(0);
      expect(await page.getByText('overload').count(), name).toBe(0);
    }
    await page.getByText('The jobs of shard s1 could not be checked.').waitFor();
  });
});
