/**
 * Evictions between real processes with the default failure timeout, also of the previous release.
 * The log shows that an eviction ended
 * the terms, so no test measures time. fencing.etcd.leases.test.ts has the faults that only a lease can end.
 */
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { openEtcdStore } from '../../../src/storage/etcd/store.ts';
import { TERM_PREFIX } from '../../../src/storage/slots/records.ts';
import { type Change, eachEntry } from '../../../src/storage/store.ts';
import { PROVISION_MS, shardOn, startTestEtcd, type EtcdCluster } from '../../../harness/servers/etcd.ts';
import { ROOT, temporaryFolder } from '../../../harness/servers/holdfast.ts';
import { etcdMissing } from '../../servers/missing/etcd.ts';
import { releaseMissing } from '../../servers/missing/release.ts';
import { Owners } from '../../../harness/servers/owners.ts';
import { type ManagedProcess, Processes } from '../../../harness/servers/processes.ts';
import { LATEST_RELEASE, provideRelease } from '../../../harness/servers/release.ts';
import { checkClaims } from '../../../harness/chaos/checker.ts';
import { Contenders } from '../../../harness/chaos/contenders.ts';
import { HeldLocks } from '../../../harness/chaos/held-locks.ts';
import { until } from '../../../harness/patience.ts';

const SOON = { timeout: 30_000, interval: 50 };
/** etcd extends leases to 1.5 election timeouts: 12 s, so that an eviction does not race the lease. */
const LONG_LEASES = [['election-timeout', '8000']] as const;

/** The causes for which the current run of `evictor` has evicted the process at the address of `victim`. */
function evictions(evictor: ManagedProcess, victim: ManagedProcess): string[] {
  const lines = evictor.server.output.split('\n').filter((line) => line.includes('evicted a process'));
  return lines
    .filter((line) => line.includes(`"${victim.address}"`))
    .map((line) => /"cause":"(\w+)"/.exec(line)![1]);
}

/** Waits until `evictor` has a link to the peer, so that it would notice its failure. */
function linked(evictor: ManagedProcess): Promise<void> {
  return until(async () => {
    const { processes } = (await (await fetch(`${evictor.url}/v1/cluster`)).json()) as {
      processes: object[];
    };
    expect(processes).toMatchObject([{ self: true }, { link: 'up' }]);
  }, SOON);
}

/** Makes the term keys permanent, so that they outlast a start of any duration. */
async function detachFromLeases(etcd: EtcdCluster): Promise<void> {
  const store = openEtcdStore(shardOn(etcd));
  const changes: Change[] = [];
  await eachEntry(store, TERM_PREFIX, {}, ({ key, value }) => void changes.push({ put: key, value }));
  await store.txn({ compares: [], changes });
  await store.close();
}

const peers = [
  { version: 'the current version', release: undefined },
  ...(releaseMissing ? [] : [{ version: 'the previous release', release: LATEST_RELEASE }]),
];

describe.skipIf(etcdMissing).each(peers)('a process beside one of $version', ({ release }) => {
  let folder: Awaited<ReturnType<typeof temporaryFolder>>;
  let etcd: EtcdCluster;
  let processes: Processes;
  let evictor: ManagedProcess;
  let victim: ManagedProcess;
  let held: HeldLocks;
  let names: string[];

  beforeAll(async () => {
    folder = await temporaryFolder();
    etcd = await startTestEtcd({ settings: LONG_LEASES });
    const program = release === undefined ? ROOT : (await provideRelease(release)).path;
    const args = ['--workers', release === undefined ? '2' : '1'];
    processes = await Processes.start({
      count: 2,
      etcd: [etcd.endpoints],
      folder: folder.path,
      args,
      program,
    });
    [evictor, victim] = processes.places;
    if (release !== undefined) {
      await evictor.stop();
      evictor.program = ROOT;
      await evictor.start();
      await processes.settled();
    }
    held = await HeldLocks.acquire(evictor.wsUrl, 'held', 500);
    names = held.onePerSlot(await Owners.read([etcd.endpoints]));
  }, PROVISION_MS);

  afterAll(async () => {
    await processes?.kill();
    await etcd?.stop();
    await folder?.remove();
  });

  test('evicts it when it is frozen; it survives, breaks no promise, and gets slots again', async () => {
    const contenders = new Contenders({
      wsUrl: (socket) => processes.places[socket % 2].wsUrl,
      names: Array.from({ length: 20 }, (_, i) => `contended/${i}`),
      sockets: 4,
      clientsPerSocket: 2,
      ttlMs: 10_000,
    });
    contenders.start();
    await until(() => contenders.held.length > 20, SOON);
    victim.freeze();
    await held.renew(evictor.wsUrl, names);
    victim.wake();
    await held.renew(victim.wsUrl, names);
    await contenders.stop();
    await processes.settled();
    await held.renew(victim.wsUrl, names);
    expect([...contenders.wrong, ...checkClaims(contenders.held)]).toEqual([]);
    const outputs = `${evictor.server.output}\n${victim.server.output}`;
    expect([evictions(evictor, victim), evictions(victim, evictor)], outputs).toEqual([['silent'], []]);
    expect(victim.server.output).not.toMatch(/ERROR|"level":"?(50|error)/);
    expect(victim.server.output).toMatch(/this process was evicted.*"silent"/);
    const metrics = await (await fetch(`${evictor.url}/metrics`)).text();
    expect(metrics).toContain('holdfast_evictions_total{shard="s0",cause="silent"} 1\n');
  });

  test('evicts it when it is killed', async () => {
    await linked(evictor);
    await victim.kill();
    await held.renew(evictor.wsUrl, names);
    await until(() => expect(evictions(evictor, victim)).toEqual(['silent', 'connection_refused']), SOON);
  });

  test('evicts it as its predecessor after a restart on the same port', async () => {
    await evictor.stop();
    await victim.start();
    await held.renew(victim.wsUrl, names);
    await victim.kill();
    await detachFromLeases(etcd);
    victim.program = ROOT;
    await victim.start();
    await held.renew(victim.wsUrl, names);
    await until(() => expect(evictions(victim, victim)).toEqual(['restarted']), SOON);
  });
});
