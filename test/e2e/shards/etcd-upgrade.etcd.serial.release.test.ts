/** Upgrades a shard from etcd 3.6 to 3.7 as docs/operating/etcd.md describes, while clients compete for locks. */
import { rmSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { checkClaims } from '../../../harness/chaos/checker.ts';
import { Contenders } from '../../../harness/chaos/contenders.ts';
import { HeldLocks } from '../../../harness/chaos/held-locks.ts';
import { until } from '../../../harness/patience.ts';
import { checkLinearizable } from '../../../harness/proofs/porcupine.ts';
import { leaderOf, startTestEtcd } from '../../../harness/servers/etcd.ts';
import { startHoldfast, temporaryFolder } from '../../../harness/servers/holdfast.ts';
import { Owners } from '../../../harness/servers/owners.ts';
import { provideTool } from '../../../harness/servers/programs/table.ts';
import { etcdMissing } from '../../servers/missing/etcd.ts';

async function versionsOf(url: string): Promise<object> {
  return (await (await fetch(`${url}/version`)).json()) as object;
}

describe.skipIf(etcdMissing)('a shard of etcd 3.6', () => {
  it('is upgraded to 3.7 one member at a time, and no lock is lost or granted twice', async () => {
    const [older, newer] = [await provideTool('etcd-3.6'), await provideTool('etcd-3.7')];
    const folder = await temporaryFolder();
    onTestFinished(() => folder.remove());
    const installed = join(folder.path, 'etcd');
    symlinkSync(older.path, installed);
    const etcd = await startTestEtcd({ members: 3, binary: { ...older, path: installed } });
    onTestFinished(() => etcd.stop());
    const server = await startHoldfast({ folder: folder.path, etcd: [etcd.endpoints] });
    onTestFinished(() => server.kill());
    await until(async () =>
      expect(await versionsOf(etcd.endpoints[0])).toMatchObject({ etcdcluster: '3.6.0' }),
    );

    const held = await HeldLocks.acquire(server.wsUrl, 'kept', 10_000);
    const contenders = new Contenders({
      wsUrl: () => server.wsUrl,
      names: Array.from({ length: 40 }, (_, i) => `busy/${i}`),
      sockets: 4,
      clientsPerSocket: 10,
      ttlMs: 60_000,
    });
    const untilMoreGrants = async (): Promise<void> => {
      const grants = contenders.held.length;
      await until(() => contenders.held.length > grants + 200);
    };
    contenders.start();
    await untilMoreGrants();

    rmSync(installed);
    symlinkSync(newer.path, installed);
    // The leader goes first, so that an election happens in a cluster of both versions.
    const leader = await leaderOf(etcd);
    for (const member of [leader, ...etcd.members.filter((one) => one !== leader)]) {
      await member.stop();
      await untilMoreGrants();
      await member.start();
      expect(await versionsOf(member.url)).toMatchObject({ etcdserver: newer.version });
      await untilMoreGrants();
    }
    for (const url of etcd.endpoints)
      await until(async () => expect(await versionsOf(url)).toMatchObject({ storage: '3.7.0' }));
    await untilMoreGrants();
    await contenders.stop();

    expect(contenders.wrong).toEqual([]);
    expect(checkClaims(contenders.held)).toEqual([]);
    expect(await checkLinearizable(contenders.history)).toEqual([]);
    // A new process has only what etcd has stored.
    await server.kill();
    const next = await startHoldfast({ folder: folder.path, etcd: [etcd.endpoints] });
    onTestFinished(() => next.kill());
    await held.renew(next.wsUrl, held.onePerSlot(await Owners.read([etcd.endpoints])));
  });
});
