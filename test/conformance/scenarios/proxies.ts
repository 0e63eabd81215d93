/** Proxies that change paths, and firewalls that forget connections. */
import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import { describe, expect, test } from 'vitest';
import { nginxMissing, startNginx } from '../../../harness/servers/nginx.ts';
import { until } from '../../../harness/patience.ts';
import { type Client, type ClientOptions, LANGUAGES } from '../driver.ts';
import { EVENTUALLY, open, scenario, type Scene, stage, untilQueued, WAIT } from '../stage.ts';

type Transport = ClientOptions['transport'];
type Caller = Pick<Scene, 'driver' | 'name' | 'onTestFinished'>;

const REJECTED = expect.objectContaining({ code: 'bad_request', message: expect.stringContaining('proxy') });

/** With a path in `proxy_pass`, nginx turns the first five into `name`, and the others into other routes. */
function oddNames(name: string): string[] {
  const aliases = ['/', '//', './', 'a/../', '../locks/'].map((start) => start + name);
  const routes = ['/', '/history', '/verify', '/a b?c#d%2F+;é\\'].map((end) => name + end);
  return [...aliases, ...routes, `../sessions/${name}`, `../../../${name}`];
}

async function behindNginx(scene: Caller, transport: Transport, changesPaths: boolean): Promise<Client> {
  const nginx = await startNginx({ folder: stage.folder.path, ports: [stage.server.port], changesPaths });
  scene.onTestFinished(() => nginx.stop());
  return open(scene, { urls: [nginx.url], transport });
}

function onEachTransport(title: string, play: (scene: Caller, transport?: Transport) => Promise<void>): void {
  scenario(title, play, nginxMissing);
  if (!LANGUAGES.some(({ language }) => language === 'TypeScript')) return;
  describe.skipIf(nginxMissing).concurrent(title, () => {
    test('TypeScript over HTTP', ({ task, onTestFinished }) =>
      play({ driver: stage.driverOf('TypeScript'), name: task.id, onTestFinished }, 'http'));
  });
}

onEachTransport('behind the supplied nginx, every call works with odd names', async (scene, transport) => {
  const client = await behindNginx(scene, transport, false);
  const session = await client.session();
  for (const name of oddNames(scene.name)) {
    const first = await session.acquire(name);
    const waiting = client.acquire(name, WAIT);
    await untilQueued(name, 1);
    await first.release();
    const lock = await waiting;
    await lock.renew();
    await lock.downgrade();
    const readUntil = await client.watch(name);
    await readUntil(({ holders }) => holders[0].fencingToken === lock.fencingToken);
    expect(await stage.witness.verify(name, lock.fencingToken)).toMatchObject({ current: true });
    expect(await client.list({ prefix: name })).toContainEqual(expect.objectContaining({ name }));
    expect(await client.forceRelease(name, 'a&b')).toBe(1);
    expect((await stage.witness.get(name)).held).toBe(false);
  }
  await session.release();
});

onEachTransport(
  'if nginx changes paths, a call acts on its own lock or on none',
  async (scene, transport) => {
    const { witness } = stage;
    const client = await behindNginx(scene, transport, true);
    const forcesByPath = transport === 'http';
    await witness.acquire(scene.name, { mode: 'shared' });
    for (const name of oddNames(scene.name)) {
      const lock = await client.acquire(name, { owner: 'own' });
      const readUntil = await client.watch(name);
      await readUntil(({ holders }) => (expect(holders).toMatchObject([{ owner: 'own' }]), true));
      const [code, waitMs] = transport === 'http' ? ['bad_request', WAIT.waitMs] : ['wait_timeout', 50];
      await expect(client.acquire(name, { shared: true, waitMs })).rejects.toMatchObject({ code });
      const outcome = await client.forceRelease(name, 'test').catch((error: unknown) => error);
      expect((await witness.get(scene.name)).holders).toHaveLength(1);
      expect(outcome).toEqual(forcesByPath ? REJECTED : 1);
      expect(await client.verify(name, lock.fencingToken)).toBe(forcesByPath);
    }
    expect(await client.forceRelease(scene.name, 'test')).toBe(1);
  },
);

const NO_ROUTE = 'HTTP/1.1 404 Not Found\r\ncontent-length: 0\r\nconnection: close\r\n\r\n';

interface Firewall {
  /** What happens to the next connection that carries a matching chunk. */
  next?: { readonly chunk: RegExp; readonly fault: 'forgets' | 'has no route' } | undefined;
}

async function behindFirewall(scene: Scene, transport?: Transport): Promise<[Client, Firewall]> {
  const firewall: Firewall = {};
  const sockets: Socket[] = [];
  const server = createServer((near) => {
    const far = connect(stage.entry.port, '127.0.0.1');
    for (const socket of [near, far]) sockets.push(socket.on('error', () => undefined));
    let fault: string | undefined;
    near.on('data', (chunk) => {
      if (firewall.next?.chunk.test(String(chunk))) [fault, firewall.next] = [firewall.next.fault, undefined];
      if (fault === 'forgets') far.unpipe();
      else if (fault === 'has no route') near.end(NO_ROUTE);
      else far.write(chunk);
    });
    far.pipe(near);
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  scene.onTestFinished(() => {
    server.close();
    for (const socket of sockets) socket.destroy();
  });
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}${stage.entry.prefix}`;
  return [await open(scene, { urls: [url], timeoutMs: 60_000, transport }), firewall];
}

scenario('calls only pause when a firewall forgets one connection after another', async (scene) => {
  const [client, firewall] = await behindFirewall(scene);
  const prefix = `${scene.name}/`;
  await client.acquire(prefix);
  for (let i = 0; i < 3; i++) {
    firewall.next = { chunk: /^/, fault: 'forgets' };
    await client.get(prefix);
    const listsOverHttp = scene.driver.language === 'TypeScript';
    firewall.next = { chunk: listsOverHttp ? /^GET \S*\/v1\/locks/ : /^/, fault: 'forgets' };
    expect(await client.list({ prefix })).toHaveLength(1);
    expect(firewall.next).toBeUndefined();
  }
});

scenario(
  "a proxy's single 404 is not taken for a changed path",
  async (scene) => {
    const [client, firewall] = await behindFirewall(scene, 'http');
    await scene.witness.acquire(scene.name);
    firewall.next = { chunk: /^GET \S*\/v1\/locks/, fault: 'has no route' };
    expect(await client.forceRelease(scene.name, 'test')).toBe(1);
    expect(firewall.next).toBeUndefined();
  },
  false,
  ['TypeScript'],
);

scenario('a forced release outlasts a proxy that has no route for a while', async (scene) => {
  const { relay, witness, name } = scene;
  const client = await open(scene, { urls: [relay.url], transport: 'http' });
  await witness.acquire(name);
  relay.ownResponse = NO_ROUTE;
  const forcing = client.forceRelease(name, 'test');
  await Promise.race([forcing, until(() => relay.ownResponses > 3, EVENTUALLY)]);
  relay.ownResponse = undefined;
  expect(await forcing).toBe(1);
});
