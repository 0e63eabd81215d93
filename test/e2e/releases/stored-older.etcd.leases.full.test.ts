/** Tests that this version reads all data that the releases before the latest wrote to etcd. */
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, describe, expect, it } from 'vitest';
import { holdfast } from '../../cli/command.ts';
import { PROVISION_MS, shardOn, startTestEtcd, type EtcdCluster } from '../../../harness/servers/etcd.ts';
import { etcdMissing } from '../../servers/missing/etcd.ts';
import { spawnHoldfast, temporaryFolder, type HoldfastServer } from '../../../harness/servers/holdfast.ts';
import { LATEST_RELEASE } from '../../../harness/servers/release.ts';
import { HttpClient } from '../http.ts';
import { releasesWith } from './stored/archives.ts';
import { FIRST_RELEASE, restore } from './stored/fixture.ts';
import { comeBack, expectClaims, expectGoesOn, expectQueue, listed } from './stored/locks.ts';
import { opensWhole } from './stored/opens-whole.ts';

const OLDER = releasesWith('etcd.txt.gz').filter((release) => release !== LATEST_RELEASE);

describe.skipIf(etcdMissing).each(OLDER)('data of %s in etcd', (release) =>
  opensWhole(release, startTestEtcd),
);

describe.skipIf(etcdMissing)('data of the first release that moves', () => {
  let folder: Awaited<ReturnType<typeof temporaryFolder>>;
  let etcd: EtcdCluster | undefined;
  let server: HoldfastServer | undefined;
  afterAll(async () => {
    await server?.kill();
    await etcd?.stop();
    await folder?.remove();
  });

  it(
    'goes from embedded shards to etcd and back while it is served',
    async () => {
      folder = await temporaryFolder();
      const before = await restore(FIRST_RELEASE, { folder: folder.path });
      etcd = await startTestEtcd();
      // A moved slot remembers ended tokens for twice the request timeout, and the moves take half a minute.
      server = await spawnHoldfast({ folder: folder.path, args: ['--request-timeout-ms', '60000'] });
      await server.listening();
      const http = new HttpClient(server.url);
      const waiters = comeBack(http);
      const apply = async (embedded: number): Promise<void> => {
        const own = ['s0', 's1'].map((name) => ({ name, engine: 'embedded', weight: embedded }));
        const shards = [...own, { ...shardOn(etcd!, 'e0'), weight: 1 - embedded }];
        await writeFile(join(folder.path, 'shards.yaml'), JSON.stringify({ shards }));
        const settings = { HOLDFAST_URL: server!.url };
        const ran = await holdfast(['shards', 'apply', '--rate', '10000', '--json'], folder.path, settings);
        expect(ran, ran.stderr).toMatchObject({ code: 0 });
        const slots = JSON.parse(ran.stdout).shards.map((shard: { slots: number }) => shard.slots > 0);
        expect(slots).toEqual([embedded > 0, embedded > 0, embedded === 0]);
      };
      await apply(0);
      expect(await listed(http)).toEqual(before);
      await apply(1);
      expect(await listed(http)).toEqual(before);
      await expectQueue(http, waiters);
      await expectClaims(http);
      await expectGoesOn(http);
    },
    PROVISION_MS,
  );
});
