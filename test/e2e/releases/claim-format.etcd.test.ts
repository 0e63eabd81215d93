/** Tests permits and downgrades beside a released version, which can read neither. */
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import type * as Client from '../../../src/client/index.ts';
import { PROVISION_MS, startTestEtcd, type EtcdCluster } from '../../../harness/servers/etcd.ts';
import { temporaryFolder } from '../../../harness/servers/holdfast.ts';
import { etcdMissing } from '../../servers/missing/etcd.ts';
import { releaseMissing } from '../../servers/missing/release.ts';
import { Owners } from '../../../harness/servers/owners.ts';
import { type ManagedProcess, Processes } from '../../../harness/servers/processes.ts';
import { provideRelease, RELEASES } from '../../../harness/servers/release.ts';
import { type Claim, HttpClient } from '../http.ts';
import { until } from '../../../harness/patience.ts';

/** Later releases read both. */
const OLDER = RELEASES.slice(0, 2);
/** Enough locks that each process owns some of them. */
const NAMES = Array.from({ length: 24 }, (_, i) => `lock-${i}`);
const OF_THREE = { mode: 'semaphore', limit: 3, ttlMs: 600_000 };
const PATIENT = { timeout: 60_000, interval: 50 };

/** Asks for one permit of each lock whose permits are all taken, and returns the statuses. */
function acquireFullLocks(client: HttpClient): Promise<(number | 'no response')[]> {
  const attempts = NAMES.map((name) =>
    client.acquire(`full-${name}`, OF_THREE).then(
      ({ status }) => status,
      () => 'no response' as const,
    ),
  );
  return Promise.all(attempts);
}

describe.skipIf(etcdMissing || releaseMissing).concurrent.each(OLDER)('beside %s', (release) => {
  let folder: Awaited<ReturnType<typeof temporaryFolder>>;
  let etcd: EtcdCluster;
  let processes: Processes;
  let current: ManagedProcess;
  let older: ManagedProcess;
  let http: HttpClient;
  const exclusive: Claim[] = [];
  const weighted: Claim[] = [];

  beforeAll(async () => {
    folder = await temporaryFolder();
    etcd = await startTestEtcd();
    const { path: program } = await provideRelease(release);
    // The request timeout also limits the handover of a stopping process, which a rollback relies on.
    const args = ['--workers', '1', '--request-timeout-ms', '60000'];
    processes = await Processes.start({
      count: 2,
      etcd: [etcd.endpoints],
      folder: folder.path,
      program,
      args,
    });
    [current, older] = processes.places;
    await current.stop();
    current.program = undefined;
    await current.start();
    await processes.settled();
    http = new HttpClient(current.url);
  }, PROVISION_MS);
  afterAll(async () => {
    await processes?.kill();
    await etcd?.stop();
    await folder?.remove();
  });

  it.sequential('both are rejected, whichever process owns the lock, and forwarding goes on', async () => {
    const owners = await Owners.read([etcd.endpoints]);
    expect(new Set(NAMES.map((name) => owners.addressOf(name))).size).toBe(2);
    for (const name of NAMES) {
      const rejected = await http.acquire(name, { ...OF_THREE, permits: 2 });
      const claim = (await http.acquire(name, { ttlMs: 600_000 })).body as Claim;
      exclusive.push(claim);
      for (const { status, body } of [rejected, await http.downgrade(name, claim.lockToken)])
        expect([status, body.code]).toEqual([409, 'mixed_versions']);
      expect((await http.acquire(`single-${name}`, { ...OF_THREE, permits: 1 })).status).toBe(201);
    }
  });

  it.sequential('permits are also rejected in a wait, a session and an atomic batch', async () => {
    const { sessionId } = (await http.call('POST', '/v1/sessions', { body: {} })).body;
    const two = { mode: 'semaphore', limit: 3, permits: 2 };
    const ops = [
      { op: 'acquire', name: 'plain' },
      { op: 'acquire', name: 'weighted', ...two },
    ];
    const responses = [
      await http.acquire('weighted', { ...two, waitMs: 60_000 }),
      await http.acquire('weighted', { ...two, sessionId }),
      await http.batch(ops, { atomic: true }),
    ];
    expect(responses.map(({ body }) => body.code)).toEqual(responses.map(() => 'mixed_versions'));
    expect((await http.acquire('plain', { waitMs: 15_000 })).status).toBe(201);
  });

  it.sequential('both are accepted once the older process has stopped', async () => {
    await older.stop();
    const [first] = exclusive;
    await until(async () => (await http.downgrade(first.name, first.lockToken)).status === 200, PATIENT);
    for (const { name, lockToken } of exclusive) {
      expect((await http.downgrade(name, lockToken)).status).toBe(200);
      const { status, body } = await http.acquire(`full-${name}`, { ...OF_THREE, permits: 3 });
      expect(status).toBe(201);
      weighted.push(body as Claim);
    }
  });

  // The first release has no client.
  if (release !== RELEASES[0])
    it.sequential('the older client reads responses that have permits', async () => {
      const path = join((await provideRelease(release)).path, 'dist/client/index.js');
      const { Holdfast } = (await import(pathToFileURL(path).href)) as typeof Client;
      await using client = new Holdfast({ url: current.url });
      weighted.push((await http.acquire('mixed', { ...OF_THREE, permits: 2, owner: 'two' })).body as Claim);
      const semaphore = client.semaphore('mixed', 3);
      await semaphore.acquire({ owner: 'one' });
      const holders = ['two', 'one'].map((owner) => ({ owner, mode: 'semaphore' }));
      await Promise.all([
        expect(semaphore.acquire()).rejects.toMatchObject({ code: 'lock_held', holder: holders[0] }),
        expect(client.get('mixed')).resolves.toMatchObject({ limit: 3, holders, queueLength: 0 }),
      ]);
    });

  it.sequential('an older process that joins later grants no taken permit, and loses no claim', async () => {
    await older.start('--request-timeout-ms', '2000');
    // The slot of one of these locks has gone to the older process.
    await until(async () => {
      const owners = await Owners.read([etcd.endpoints]);
      return NAMES.some((name) => owners.addressOf(`full-${name}`) === older.address);
    }, PATIENT);
    const throughCurrent = acquireFullLocks(http);
    expect(await acquireFullLocks(new HttpClient(older.url))).not.toContain(201);
    // The current process holds requests for unserved slots until the older one is gone.
    await older.kill();
    expect(await throughCurrent).not.toContain(201);
    for (const name of NAMES) {
      await until(async () => (await http.get(`full-${name}`)).status === 200, PATIENT);
      expect((await http.get(`full-${name}`)).body.holders).toMatchObject([{ permits: 3 }]);
    }
  });

  it.sequential('a rollback works after the claims with several permits have ended', async () => {
    for (const { name, lockToken } of weighted)
      expect((await http.release(name, lockToken)).status).toBe(204);
    await older.start();
    await processes.settled();
    expect(await current.stop()).toMatchObject({ code: 0 });
    expect(current.server.output).not.toContain('the handover timed out');
    for (const { name, lockToken } of exclusive)
      expect((await new HttpClient(older.url).renew(name, lockToken)).body).toMatchObject({ mode: 'shared' });
  });

  it.sequential('a rollback whose handover did not finish can be repeated, and loses no claim', async () => {
    await older.stop();
    await current.start();
    // Each downgrade leaves a journal record that the older process cannot read.
    const claims: Claim[] = [];
    for (const name of NAMES.map((one) => `again-${one}`)) {
      const claim = (await http.acquire(name, { ttlMs: 600_000 })).body as Claim;
      await until(async () => (await http.downgrade(name, claim.lockToken)).status === 200, PATIENT);
      claims.push(claim);
    }
    await older.start();
    await processes.settled();
    const before = await Owners.read([etcd.endpoints]);
    const kept = claims.filter(({ name }) => before.addressOf(name) === current.address);
    // Like a handover that times out, this leaves slots that can be loaded only from the journal.
    await current.kill();
    await until(async () => {
      const owners = await Owners.read([etcd.endpoints]);
      return kept.some(({ name }) => owners.addressOf(name) === older.address);
    }, PATIENT);

    // The steps in docs/operating/upgrading.md.
    await older.stop();
    await current.start();
    for (const { name, lockToken } of claims) expect((await http.renew(name, lockToken)).status).toBe(200);
    await older.start();
    await processes.settled();
    expect(await current.stop()).toMatchObject({ code: 0 });
    for (const { name, lockToken } of claims)
      expect((await new HttpClient(older.url).renew(name, lockToken)).status).toBe(200);
  });
});
