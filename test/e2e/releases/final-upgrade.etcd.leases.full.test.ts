/** The upgrade gate, beside the real previous release. */
import { join } from 'node:path';
import { afterEach, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { until } from '../../../harness/patience.ts';
import { PROVISION_MS, shardOn } from '../../../harness/servers/etcd.ts';
import type { HoldfastServer } from '../../../harness/servers/holdfast.ts';
import { LATEST_RELEASE, provideRelease } from '../../../harness/servers/release.ts';
import { etcdMissing } from '../../servers/missing/etcd.ts';
import { releaseMissing } from '../../servers/missing/release.ts';
import { HttpClient } from '../http.ts';
import { Stage, type StoreName } from '../stores.ts';
import { doctor, matching } from '../../cli/doctor/report.ts';
import { openEtcdStore } from '../../../src/storage/etcd/store.ts';
import { openEmbeddedStore } from '../../../src/storage/embedded/store.ts';
import { GATEWAY_PREFIX } from '../../../src/storage/slots/processes/running.ts';
import { CLUSTER_KEY, decodeClusterRecord } from '../../../src/storage/slots/records.ts';
import { restore } from './stored/fixture.ts';
import { listed } from './stored/locks.ts';

const ONE_WORKER = ['--workers', '1'];
const current = { args: ONE_WORKER };
const reversible = { args: [...ONE_WORKER, '--allow-rollback'] };

async function upgradeOf({ url }: HoldfastServer): Promise<{ final: boolean; detail?: string }> {
  return (await new HttpClient(url).call('GET', '/v1/cluster')).body.upgrade;
}

const nameOf = (lock: unknown): string => (lock as { name: string }).name;

const heldUpBy = (server: HoldfastServer, cause: string) =>
  until(async () =>
    expect(await upgradeOf(server)).toEqual({ final: false, detail: expect.stringContaining(cause) }),
  );

describe.skipIf(etcdMissing || releaseMissing)('the upgrade', () => {
  let previous: { program: string; args: string[] };
  let stage: Stage;
  beforeAll(async () => {
    previous = { program: (await provideRelease(LATEST_RELEASE)).path, args: ONE_WORKER };
  }, PROVISION_MS);
  afterEach(() => stage.close());

  async function open(store: StoreName): Promise<void> {
    stage = new Stage(store);
    await stage.open();
  }

  async function diagnosis(...args: string[]): Promise<string[]> {
    const port = String(stage.server.port);
    return (await doctor(['--data', 'data', '--port', port, ...args], stage.folder)).lines('cluster.upgrade');
  }

  async function expectPreviousRejected(): Promise<void> {
    const late = await stage.spawn(previous);
    expect((await late.ended).code).toBe(78);
    expect(late.output).toContain('has format 8');
  }

  it('of a data folder is final before the first request, unless --allow-rollback is set', async () => {
    await open('embedded');
    await stage.start(reversible);
    await heldUpBy(stage.server, '--allow-rollback');
    expect(await diagnosis()).toEqual(matching(/^warn .*not final.*--allow-rollback/));
    const { lockToken } = (await stage.http.acquire('kept', { ttlMs: 600_000 })).body;
    const body = { owner: 'nobody', reason: 'a test' };
    // The calls of the previous release don't wait for this upgrade.
    expect((await stage.http.call('POST', '/v1/locks/kept/cancel-wait', { body })).status).toBe(200);
    await stage.server.stop();
    await stage.start(previous);
    await stage.server.kill();

    expect(await upgradeOf(await stage.start(current))).toEqual({ final: true });
    expect((await stage.http.renew('kept', lockToken)).status).toBe(200);
    await stage.server.stop();
    await expectPreviousRejected();
    expect(await upgradeOf(await stage.start(reversible))).toEqual({ final: true });
    expect(stage.server.output).toContain('--allow-rollback has no effect');
  });

  it('closes a folder of 0.11.0 to that release, also with --allow-rollback', async () => {
    await open('embedded');
    const before = await restore('d5c505cb', { folder: stage.folder });
    await (await stage.start(reversible)).kill();
    const store = openEmbeddedStore({ name: 's0', folder: join(stage.folder, 'data', 's0') });
    const cluster = await store.get(CLUSTER_KEY).finally(() => store.close());
    expect(decodeClusterRecord(cluster!.value)).toMatchObject({ format: 7, finalFormat: 7 });
    expect(await upgradeOf(await stage.start(previous))).toEqual({ final: true });
    expect((await listed(stage.http)).map(nameOf)).toEqual(before.map(nameOf));
  });

  it('is rejected beside a previous release whose own upgrade is not final, until that has stopped', async () => {
    await open('etcd');
    const old = await stage.start({ ...reversible, program: previous.program });
    const { lockToken } = (await stage.http.acquire('kept', { ttlMs: 600_000 })).body;
    const early = await stage.spawn(current);
    expect((await early.ended).code).toBe(78);
    expect(early.output).toContain('The upgrade to 0.15.0 is not final');
    expect(await diagnosis('--shards', 'shards.yaml')).toEqual(matching(/^fail .*0.15.0 is not final/));
    await heldUpBy(old, '--allow-rollback');
    await old.stop();
    await heldUpBy(await stage.start(reversible), '--allow-rollback');
    expect((await stage.http.renew('kept', lockToken)).status).toBe(200);
    expect((await stage.http.acquire('job', { firing: 'monday' })).status).toBe(201);
  });

  it('of a new cluster is final from the start', async () => {
    await open('etcd');
    expect(await upgradeOf(await stage.start(current))).toEqual({ final: true });
    await expectPreviousRejected();
    expect(await diagnosis('--shards', 'shards.yaml')).toEqual(matching(/^ok .*is final/));
  });

  it('from a release before the previous one is rejected while that runs', async () => {
    await open('etcd');
    await stage.start(reversible);
    const store = openEtcdStore(shardOn(stage.etcd[1]));
    onTestFinished(() => store.close());
    const value = Buffer.from('{"id":"old","address":"old:1","version":"0.11.0","plan":0}');
    const write = () => store.txn({ compares: [], changes: [{ put: `${GATEWAY_PREFIX}old`, value }] });
    await write();
    const starting = await stage.spawn(current);
    await until(async () => {
      // A further write shows that it is alive, so the start needn't wait for its lease.
      await write();
      return !starting.isRunning;
    });
    expect((await starting.ended).code).toBe(78);
    expect(starting.output).toMatch(/gateway old:1 \(0\.11\.0\).*stop all processes/);
    await until(async () =>
      expect((await stage.http.call('GET', '/metrics')).body).toMatch(/^holdfast_outdated_processes 1$/m),
    );
  });

  it('waits for the last older owner, gateway and --allow-rollback, and then shuts out a paused process', async () => {
    await open('etcd');
    const old = await stage.start(previous);
    const { lockToken } = (await stage.http.acquire('kept', { ttlMs: 600_000 })).body;
    const upgraded = await stage.start(current);
    await heldUpBy(upgraded, `process 127.0.0.1:${old.port} (0.15.0)`);
    const gateway = await stage.start({ program: previous.program, args: ['--role', 'gateway'] });
    const holding = await stage.start({ args: ['--role', 'gateway', '--allow-rollback'] });
    await heldUpBy(upgraded, `--allow-rollback is set on gateway 127.0.0.1:${holding.port}`);
    expect(await diagnosis('--shards', 'shards.yaml')).toEqual(
      matching(/^warn .*rollback to 0.15.0 is possible: --allow-rollback/),
    );
    old.signal('SIGSTOP');
    await holding.stop();
    await heldUpBy(upgraded, `still runs: gateway 127.0.0.1:${gateway.port} (0.15.0)`);
    const follower = await stage.start({ args: ['--role', 'gateway'] });
    await gateway.stop();

    for (const server of [upgraded, follower])
      await until(async () => expect(await upgradeOf(server)).toEqual({ final: true }));
    const printed = old.output.length;
    old.signal('SIGCONT');
    await until(() => !old.isRunning || old.output.slice(printed).includes('a newer release has closed'));
    await expectPreviousRejected();
    expect(old.output.slice(printed)).not.toContain('term begun');
    expect((await stage.http.call('GET', '/v1/cluster')).body.processes).toHaveLength(1);
    expect((await stage.http.renew('kept', lockToken)).status).toBe(200);
  }, 120_000);
});
