/** Direct routing with three real owners and a namespaced key. */
import { once } from 'node:events';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { WebSocket } from 'ws';
import { until } from '../../../harness/patience.ts';
import { Cluster } from '../../../harness/servers/cluster.ts';
import { pause } from '../../../harness/servers/holdfast.ts';
import type { Processes } from '../../../harness/servers/processes.ts';
import { systemHost } from '../../../src/client/host.ts';
import { Holdfast } from '../../../src/client/index.ts';
import * as Op from '../../../src/client/protocol/ops.ts';
import { PROTOCOLS, ROUTED_PROTOCOLS, ROUTES } from '../../../src/client/protocol/wire.ts';
import type { OpenSocket } from '../../../src/client/transport/socket.ts';
import { makeKey } from '../../../src/platform/config/access/keys.ts';
import { etcdMissing } from '../../servers/missing/etcd.ts';

const EVENTUALLY = { timeout: 120_000, interval: 500 };
const [router, admin] = [makeKey(), makeKey()];
const namesOf = (prefix: string): string[] =>
  Array.from({ length: 60 }, (_, i) => (i % 2 ? `${prefix}-${i}` : `${prefix}/{é${i}}`));

describe.skipIf(etcdMissing)('direct routing', () => {
  let cluster: Cluster;
  let processes: Processes;
  const readsSent = new Map<string, number>();

  beforeAll(async () => {
    cluster = await Cluster.inTemporaryFolder('direct');
    const path = join(cluster.folder, 'keys.yaml');
    const keys = [
      { id: router.id, hash: router.hash, principal: 'app', namespace: 'shop', rights: ['lock', 'route'] },
      { id: admin.id, hash: admin.hash, principal: 'admin', rights: ['admin', 'operate'] },
    ];
    await writeFile(path, JSON.stringify({ keys }));
    await cluster.startShards(1);
    const args = ['--direct-routing', '--workers', '1', '--keys', path];
    processes = await cluster.startProcesses(3, { args, apiKey: admin.key });
  });

  afterAll(() => cluster?.kill());

  /** With another namespace in its routes, a client sends most requests to the wrong owner. */
  function connect(namespace: 'shop' | 'ship'): Holdfast {
    const host = systemHost();
    const openSocket: OpenSocket = (url, apiKey, events, ...more) => {
      const received = (bytes: Uint8Array): void => {
        const frame = Buffer.from(bytes);
        if (frame.readUInt16LE(8) === ROUTES) frame.write(namespace, frame.indexOf('"shop"') + 1);
        events.received(frame);
      };
      const socket = host.openSocket(url, apiKey, { ...events, received }, ...more);
      const send = socket.send.bind(socket);
      socket.send = (frame) => {
        for (let at = 0; at < frame.length; at += frame[at] + 256 * frame[at + 1])
          if (frame[at + 2] === Op.get) readsSent.set(url, (readsSent.get(url) ?? 0) + 1);
        send(frame);
      };
      return socket;
    };
    const url = processes.places.map((one) => one.url);
    const holdfast = new Holdfast(
      { url, routing: 'direct', apiKey: router.key, timeoutMs: 120_000 },
      { ...host, openSocket },
    );
    onTestFinished(() => holdfast.close({ graceMs: 0 }));
    return holdfast;
  }

  async function readsDecided({ url }: { url: string }): Promise<number> {
    const response = await fetch(`${url}/metrics`, { headers: { authorization: `Bearer ${admin.key}` } });
    return Number(/^holdfast_ops_total\{op="get",\w+="ok"\} (\d+)$/m.exec(await response.text())?.[1] ?? 0);
  }

  /** Whether each process decides as many reads as it is sent. Each name has another number of them. */
  async function reachesOwners(holdfast: Holdfast): Promise<boolean> {
    const before = await Promise.all(processes.places.map(readsDecided));
    readsSent.clear();
    await Promise.all(
      namesOf('free').flatMap((name, length) => Array.from({ length }, () => holdfast.get(name))),
    );
    const after = await Promise.all(processes.places.map(readsDecided));
    return processes.places.every(({ wsUrl }, i) => after[i] - before[i] === readsSent.get(wsUrl));
  }

  async function protocolFor(key: string): Promise<string> {
    const headers = { authorization: `Bearer ${key}` };
    const socket = new WebSocket(processes.places[0].wsUrl, [...ROUTED_PROTOCOLS, ...PROTOCOLS], { headers });
    await once(socket, 'open');
    socket.terminate();
    return socket.protocol;
  }

  test('a kill and a rollout cost no lock, even with a wrong map, and then nothing is forwarded', async () => {
    const clients = [connect('shop'), connect('ship')];
    const isDirect = async (): Promise<boolean> =>
      !(await reachesOwners(clients[1])) && readsSent.size === 3 && reachesOwners(clients[0]);
    await until(isDirect, EVENTUALLY);
    const groups = await Promise.all(clients.map((one, i) => one.acquireAll(namesOf(`held${i}`))));
    const turns: number[] = [];
    const over = new AbortController();
    const working = clients.map(async (one) => {
      while (!over.signal.aborted) {
        await one.using('shared', { waitMs: Infinity }, async ({ fencingToken }) => {
          turns.push(fencingToken);
          await pause(50);
          turns.push(fencingToken);
        });
      }
    });
    for (const [i, process] of processes.places.entries()) {
      await (i === 0 ? process.kill() : process.stop());
      await Promise.all(groups.flat().map((lock) => lock.renew()));
      await process.start();
      await processes.settled();
    }
    over.abort();
    await Promise.all([...working, ...groups.map((group) => group.release())]);
    expect(turns).toEqual(turns.toSorted((a, b) => a - b));
    await until(isDirect, EVENTUALLY);
  });

  test('the hash key needs both the right and the setting', async () => {
    expect([await protocolFor(router.key), await protocolFor(admin.key)]).toEqual([
      ROUTED_PROTOCOLS[0],
      PROTOCOLS[0],
    ]);
    await processes.places[0].kill();
    await processes.places[0].start('--direct-routing', 'off');
    expect(await until(() => protocolFor(router.key))).toBe(PROTOCOLS[0]);
  });
});
