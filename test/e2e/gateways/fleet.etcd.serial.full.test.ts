/** Three owners behind 21 gateways, under the load of competing clients. */
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { Contenders } from '../../../harness/chaos/contenders.ts';
import { until } from '../../../harness/patience.ts';
import { checkLinearizable } from '../../../harness/proofs/porcupine.ts';
import { Cluster } from '../../../harness/servers/cluster.ts';
import { LONG_FAILURE_TIMEOUT } from '../../../harness/servers/failure-timeout.ts';
import type { HoldfastServer } from '../../../harness/servers/holdfast.ts';
import { etcdMissing } from '../../servers/missing/etcd.ts';
import { HttpClient } from '../http.ts';

const GATEWAYS = 21;
const NAMES = Array.from({ length: 48 }, (_, i) => `lock-${i}`);

describe.skipIf(etcdMissing)('21 gateways', () => {
  let cluster: Cluster;
  beforeAll(async () => void (cluster = await Cluster.inTemporaryFolder('gateways')));
  afterAll(() => cluster?.kill());

  test("serve all locks through an owner's death, and lose none", async () => {
    await cluster.startShards(1);
    const owners = await cluster.startProcesses(3, { args: ['--workers', '1'], env: LONG_FAILURE_TIMEOUT });
    const gateways: HoldfastServer[] = [];
    while (gateways.length < GATEWAYS)
      gateways.push(await cluster.startHoldfast({ args: ['--role', 'gateway'] }));
    const clients = gateways.map(({ url }) => new HttpClient(url));
    const kept = await Promise.all(clients.map((http, i) => http.acquire(`kept-${i}`, { ttlMs: 600_000 })));
    const contenders = new Contenders({
      wsUrl: (socket) => gateways[socket].wsUrl,
      ...{ names: NAMES, sockets: GATEWAYS, clientsPerSocket: 2, ttlMs: 10_000 },
    });
    /** Resolves once every gateway has granted a lock, and every lock has been granted. */
    const allServed = async (): Promise<void> => {
      const from = contenders.held.length;
      await until(() => {
        const held = contenders.held.slice(from);
        expect(new Set(held.map(({ name }) => name)).size).toBe(NAMES.length);
        expect(new Set(held.map(({ client }) => client.split('.')[0])).size).toBe(GATEWAYS);
      });
    };

    contenders.start();
    await allServed();
    await owners.places[0].kill();
    await allServed();
    await contenders.stop();

    for (const [i, { body }] of kept.entries()) {
      await gateways[i].serving();
      expect((await clients[i].release(body.name, body.lockToken)).status).toBe(204);
    }
    expect(contenders.wrong).toEqual([]);
    expect(await checkLinearizable(contenders.history)).toEqual([]);
  });
});
