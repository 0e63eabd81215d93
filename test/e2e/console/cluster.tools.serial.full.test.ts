/** Tests the console on three processes and two etcd shards, while slots move and while a process fails. */
import { describe, expect, test } from 'vitest';
import { until } from '../../../harness/patience.ts';
import { PATIENT_SERVER } from '../../../harness/servers/failure-timeout.ts';
import { Owners } from '../../../harness/servers/owners.ts';
import type { Processes } from '../../../harness/servers/processes.ts';
import { etcdMissing } from '../../servers/missing/etcd.ts';
import { HttpClient } from '../http.ts';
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
    expect(await overview.getByText('No problem found').count()).toBe(0);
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
    await overview.getByText(`The process at ${victim.address} vanished`).waitFor();
    expect(await overview.getByText('No problem found').count()).toBe(0);
  });

  test('during a failover, no page or report denies a deadlock, and no standby counts as blocked', async () => {
    const [survivor, other, victim] = processes.places;
    await victim.start();
    await processes.settled();
    const owners = await Owners.read(endpoints);
    const names = Array.from({ length: 100 }, (_, i) => `cycle-${i}`);
    const [leader, first, second] = names.filter((one) => owners.addressOf(one) === victim.address);
    const enqueue = async (name: string, owner: string, standby: string): Promise<void> => {
      const headers = { 'holdfast-standby': standby };
      const request = { body: { owner, waitMs: 300_000 }, headers, timeoutMs: 300_000 };
      scene.http.call('POST', `/v1/locks/${name}`, request).catch(() => {});
      await until(async () => (await scene.http.get(name)).body.queueLength > 0);
    };
    await scene.http.acquire(leader, HOLDER);
    await enqueue(leader, 'follower', 'true');
    await scene.http.acquire(first, { ...HOLDER, owner: 'a' });
    await scene.http.acquire(second, { ...HOLDER, owner: 'b' });
    await enqueue(second, 'a', 'false');
    await enqueue(first, 'b', 'false');
    const page = await scene.open('#/locks');
    await page.getByText('Possible deadlock').waitFor();
    expect(await barriersOn(page)).toEqual([]);

    victim.freeze();
    await page.getByText('The list of waits is incomplete').waitFor();
    const killed = victim.kill();
    for (let isComplete = false; !isComplete;) {
      const [waits, top] = await Promise.all(
        ['waits', 'top?by=held&prefix=cycle-'].map(
          async (path) => (await scene.http.call('GET', `/v1/${path}`)).body,
        ),
      );
      if (waits.missing.length === 0) expect(waits.cycles).toHaveLength(1);
      if (top.missing.length === 0) expect(top.locks).toHaveLength(3);
      expect(JSON.stringify(waits)).not.toContain('follower');
      expect(await page.getByText(/Nobody is blocked|Longest held: none/).count()).toBe(0);
      isComplete = waits.missing.length + top.missing.length === 0;
    }
    await killed;
    await page.getByText('Possible deadlock').waitFor();
    await page.getByText('is incomplete').waitFor({ state: 'detached' });
    await page.getByLabel('Show the standby waiters').check();
    await page.getByRole('table', { name: 'Longest waits' }).getByText('follower').waitFor();

    for (const name of [first, second])
      await scene.http.call('DELETE', `/v1/locks/${name}?force=true&reason=test`);
    for (const { server } of [survivor, other]) {
      const metrics = async () => (await new HttpClient(server.url).call('GET', '/metrics')).body;
      await until(async () => expect(await metrics()).toContain('\nholdfast_oldest_wait_seconds 0\n'));
    }
  });
});
