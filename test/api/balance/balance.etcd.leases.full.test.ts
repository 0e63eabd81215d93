/** An owner has all clients when a gateway joins it. */
import { once } from 'node:events';
import { Agent, get, type IncomingMessage } from 'node:http';
import { connect } from 'node:net';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { WebSocket } from 'ws';
import { freePorts } from '../../../src/cli/dev/servers/ports.ts';
import { http } from '../../../src/client/http-link.ts';
import { Holdfast } from '../../../src/client/index.ts';
import { LIMITS } from '../../../src/platform/limits.ts';
import { openEtcdStore } from '../../../src/storage/etcd/store.ts';
import { readProcesses } from '../../../src/storage/slots/processes/running.ts';
import { until } from '../../../harness/patience.ts';
import { type EtcdCluster, PROVISION_MS, shardOn, startTestEtcd } from '../../../harness/servers/etcd.ts';
import { temporaryFolder } from '../../../harness/servers/holdfast.ts';
import { etcdMissing } from '../../servers/missing/etcd.ts';
import { ManagedProcess } from '../../../harness/servers/processes.ts';
import { TcpBalancer } from '../../../harness/servers/tcp-balancer.ts';

const PATIENT = { timeout: 240_000, interval: 100, failFast: true };
const LONG = { ttlMs: 600_000, timeoutMs: 120_000 };

async function openSocket(
  { wsUrl }: ManagedProcess,
  protocol: string,
): Promise<{ ws: WebSocket; messages: any[] }> {
  const ws = new WebSocket(wsUrl, protocol);
  const messages: unknown[] = [];
  ws.on('message', (frame) => messages.push(JSON.parse(String(frame))));
  await once(ws, 'open');
  ws.send('{"id":1,"op":"ping"}');
  await once(ws, 'message');
  return { ws, messages };
}

async function refusesConnections({ port }: ManagedProcess): Promise<boolean> {
  const socket = connect(port, '127.0.0.1');
  const isRefused = await once(socket, 'connect').then(
    () => false,
    () => true,
  );
  socket.destroy();
  return isRefused;
}

describe.skipIf(etcdMissing)('balancing connections', () => {
  let folder: Awaited<ReturnType<typeof temporaryFolder>>;
  let etcd: EtcdCluster;
  let owner: ManagedProcess;
  let gateway: ManagedProcess;
  const balancers: TcpBalancer[] = [];

  async function balancerOf({ port }: ManagedProcess): Promise<TcpBalancer> {
    const balancer = await TcpBalancer.start([port]);
    balancers.push(balancer);
    return balancer;
  }

  beforeAll(async () => {
    folder = await temporaryFolder();
    etcd = await startTestEtcd();
    [owner, gateway] = (await freePorts(2)).map(
      (port, i) =>
        new ManagedProcess(`p${i}`, port, { etcd: [etcd.endpoints], folder: join(folder.path, `p${i}`) }),
    );
    await owner.start();
    await gateway.start('--role', 'gateway');
  }, PROVISION_MS);

  afterAll(async () => {
    for (const balancer of balancers) balancer.stop();
    await Promise.all([owner?.kill(), gateway?.kill()]);
    await etcd?.stop();
    await folder?.remove();
  });

  test.concurrent(
    'WebSockets even out with their locks, and an older client is left alone',
    async (context) => {
      const balancer = await balancerOf(owner);
      const older = await openSocket(owner, 'holdfast.v1.2.json');
      const clients = Array.from({ length: 5 }, () => new Holdfast({ url: balancer.url, ...LONG }));
      context.onTestFinished(async () => void (await Promise.all(clients.map((client) => client.close()))));
      const locks = await Promise.all(clients.map((client, i) => client.acquire(`lock-${i}`)));
      balancer.ports = [gateway.port];
      await until(
        async () => /^holdfast_sockets 3$/m.test(await (await fetch(`${owner.url}/metrics`)).text()),
        PATIENT,
      );
      expect(balancer.counts[0]).toBeGreaterThanOrEqual(3);
      await Promise.all(locks.map((lock) => lock.release()));
      expect([older.ws.readyState, older.messages.length]).toEqual([WebSocket.OPEN, 1]);
      older.ws.terminate();
    },
  );

  test.concurrent('a keep-alive connection moves without a failed request', async () => {
    const balancer = await balancerOf(owner);
    const agent = new Agent({ keepAlive: true, maxSockets: 1 });
    for (let response: IncomingMessage | undefined; balancer.accepted < 2; await sleep(20)) {
      const wasAsked = response?.headers['holdfast-move'] !== undefined;
      [response] = await once(get(`${balancer.url}/v1/locks/a`, { agent }), 'response');
      expect([response!.resume().statusCode, balancer.accepted]).toEqual([200, wasAsked ? 2 : 1]);
    }
  });

  test('the HTTP transport looks at its other URLs when it is asked to move', async (context) => {
    const routes = [await balancerOf(gateway), await balancerOf(gateway)];
    const used = new Set<unknown>();
    const client = new Holdfast({
      url: routes.map(({ url }) => url),
      ...LONG,
      transport: (...parameters) => {
        const link = http(...parameters);
        const send = link.send.bind(link);
        return Object.assign(link, {
          send: (calls: Parameters<typeof send>[0]) => used.add(link) && send(calls),
        });
      },
    });
    context.onTestFinished(() => client.close());
    await until(() => client.get('a').then(() => used.size > 1), { ...PATIENT, interval: 20 });
  });

  test('a stopping process sends its clients away in steps', async () => {
    const count = 2 * LIMITS.dismissedPerStep;
    const open = (protocol: string) =>
      Promise.all(Array.from({ length: count }, () => openSocket(gateway, protocol)));
    const [current, older] = [await open('holdfast.v1.3.json'), await open('holdfast.v1.json')];
    const closes = Promise.all(older.map(({ ws }) => once(ws, 'close')));
    const startedAt = performance.now();
    const stopped = gateway.stop();
    for (const [code] of await closes) expect(code).toBe(1012);
    expect(performance.now() - startedAt).toBeGreaterThan(2.5 * LIMITS.dismissStepMs);
    await stopped;
    for (const { messages } of current)
      expect(messages).toContainEqual({ event: 'move', below: 2 ** 31 - 1 });
  });

  test('a stopping owner accepts connections until its terms have ended', async (context) => {
    const store = openEtcdStore(shardOn(etcd));
    context.onTestFinished(() => store.close());
    const stopped = owner.stop();
    await until(() => refusesConnections(owner), { ...PATIENT, interval: 10 });
    expect(await readProcesses(store)).toEqual([]);
    expect(await stopped).toMatchObject({ code: 0 });
  });
});
