/** Tests the console on three processes and two etcd shards, while slots move and while a process fails. */
import { describe, expect, test } from 'vitest';
import { until } from '../../../harness/patience.ts';
import { PATIENT_SERVER } from '../../../harness/servers/failure-timeout.ts';
import { Owners } from '../../../harness/servers/owners.ts';
import type { Processes } from '../../../harness/servers/processes.ts';
import { etcdMissing } from '../../servers/missing/etcd.ts';
import { barriersOn } from './browser.ts';
import { useScene } from './scene.ts';

const HOLDER = { owner: 'stuck', ttlMs: 600_000 };

describe.skipIf(etcdMissing)('three processes on etcd', () => {
  let endpoints: (readonly string[])[];
  let processes: Processes;
  const scene = useScene(async (cluster) => {
    await cluster.startShards(2);
    endpoints = cluster.endpoints;
    // The failure timeout is long enough for the console to show the failure before the takeover ends it.
    processes = await cluster.startProcesses(3, { args: ['--workers', '1'], env: PATIENT_SERVER });
    return processes.places[0].server;
  });

  test('the shards page follows a move to its end, and the list keeps every lock', async () => {
    const names = Array.from({ length: 40 }, (_, i) => `moved-${i}`);
    await scene.http.batch(names.map((name) => ({ op: 'acquire', name, ...HOLDER })));
    const drain = async (movesPerSecond: number): Promise<void> => {
      const shards = endpoints.map((one, i) => ({
        name: `s${i}`,
        engine: 'etcd',
        endpoints: one,
        weight: 1 - i,
      }));
      const { status, body } = await scene.http.call('POST', '/v1/shards/apply', {
        body: { shards, movesPerSecond },
      });
      expect(status, JSON.stringify(body)).toBe(200);
    };
    const page = await scene.open('#/shards');
    await page.getByText('No slots are moving').waitFor();
    await drain(5);
    await page.getByText(/^[1-9][\d,]* of [\d,]+ slots moved/).waitFor();
    expect(await barriersOn(page)).toEqual([]);
    const list = await scene.open('#/locks?prefix=moved-');
    await list.getByRole('table', { name: '40 locks' }).waitFor();
    await drain(10_000);
    await page.getByText('No slots are moving').waitFor({ timeout: 180_000 });
    await page.getByRole('row', { name: /^s0 etcd up 4,096 1 40 / }).waitFor();
    await list.reload();
    await list.getByRole('table', { name: '40 locks' }).waitFor();
  });

  test('a lock whose owner has frozen is out of date until the takeover, and can then be released', async () => {
    await processes.settled();
    const victim = processes.places[2];
    const owners = await Owners.read(endpoints);
    const names = Array.from({ length: 100 }, (_, i) => `failover-${i}`);
    const name = names.find((one) => owners.addressOf(one) === victim.address)!;
    const { fencingToken } = (await scene.http.acquire(name, HOLDER)).body;
    const [lock, overview] = [await scene.open(`#/lock/${name}`), await scene.open('')];
    const holder = lock.getByRole('table', { name: 'Holder' });
    await holder.getByText(String(fencingToken)).waitFor();
    await overview.getByText('in all 3 processes together').waitFor();

    victim.freeze();
    await Promise.all([
      holder.getByText('out of date').waitFor(),
      overview.getByText('in 2 of 3 processes').waitFor(),
    ]);
    expect(await overview.getByText('All is well').count()).toBe(0);
    expect(await barriersOn(overview)).toEqual([]);
    await victim.kill();

    await holder.getByText('out of date').waitFor({ state: 'detached', timeout: 60_000 });
    await lock.getByRole('button', { name: 'Release by force' }).click();
    await lock.getByRole('dialog').getByText(`fencing token ${fencingToken}`).waitFor();
    await lock.getByLabel('Reason').fill('it hangs');
    await lock.keyboard.press('Enter');
    await lock.getByText('1 claim released by force.').waitFor();
    const addresses = overview.getByRole('table', { name: 'Processes' }).getByRole('rowheader');
    await until(async () => expect(await addresses.allTextContents()).toHaveLength(2), { timeout: 60_000 });
  });
});
