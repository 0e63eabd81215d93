/** Scenarios that need a server of their own. The clients of all languages go through each together. */
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, test, type TestContext } from 'vitest';
import { createAuthority } from '../../../src/cli/dev/local-authority.ts';
import { makeKey } from '../../../src/platform/config/access/keys.ts';
import { Relay } from '../../client/live/relay.ts';
import { startTestEtcd } from '../../../harness/servers/etcd.ts';
import { spawnHoldfast, startHoldfast, temporaryFolder } from '../../../harness/servers/holdfast.ts';
import { etcdMissing } from '../../servers/missing/etcd.ts';
import { startNginx } from '../../../harness/servers/nginx.ts';
import { Processes } from '../../../harness/servers/processes.ts';
import type { Client, Held } from '../driver.ts';
import { stage, EVENTUALLY, FRONT_BEHIND_NGINX, WAIT } from '../stage.ts';
import { until } from '../../../harness/patience.ts';

async function folderFor({ onTestFinished }: TestContext): Promise<string> {
  const folder = await temporaryFolder();
  onTestFinished(() => folder.remove());
  return folder.path;
}

async function clientsBehindRelays(ports: readonly number[], context: TestContext): Promise<Client[]> {
  const relays = FRONT_BEHIND_NGINX
    ? [await startNginx({ folder: stage.folder.path, ports })]
    : await Promise.all(ports.map((port) => Relay.start(port)));
  const clients = await stage.clients(relays.map(({ url }) => url));
  context.onTestFinished(async () => {
    await Promise.all(clients.map((client) => client.close()));
    for (const relay of relays) await relay.stop();
  });
  return clients;
}

function acquireEach(clients: readonly Client[], prefix: string, ttlMs: number): Promise<Held[]> {
  return Promise.all(clients.map((client, i) => client.acquire(`${prefix}-${i}`, { ttlMs })));
}

describe.concurrent('in all languages', () => {
  test('locks, waits and watches outlast a server that is killed and restarted', async (context) => {
    const folder = await folderFor(context);
    let server = await startHoldfast({ folder });
    context.onTestFinished(() => server.kill());
    const clients = await clientsBehindRelays([server.port], context);
    const long = await acquireEach(clients, 'long', 600_000);
    const waits = clients.map((client, i) => client.acquire(`long-${i}`, WAIT));
    const watches = await Promise.all(clients.map((client, i) => client.watch(`long-${i}`)));
    await Promise.all(watches.map((readUntil) => readUntil(({ queueLength }) => queueLength === 1)));
    const short = await acquireEach(clients, 'short', 2_000);

    await server.kill();
    const meanwhile = acquireEach(clients, 'meanwhile', 600_000);
    for (const lock of short) expect(await lock.lost()).toBe('expired');
    server = await startHoldfast({ folder, port: server.port });

    await meanwhile;
    for (const [i, lock] of long.entries()) {
      await lock.release();
      const { fencingToken } = await waits[i];
      await watches[i](({ holders }) => holders[0]?.fencingToken === fencingToken);
      // The server has started the TTL again, but a lost lock stays lost.
      expect(await short[i].remainingMs()).toBe(0);
    }
  });

  test.skipIf(etcdMissing)('locks and waits outlast a rolling restart', async (context) => {
    const folder = await folderFor(context);
    const etcd = await startTestEtcd();
    context.onTestFinished(() => etcd.stop());
    const processes = await Processes.start({ count: 2, etcd: [etcd.endpoints], folder });
    context.onTestFinished(() => processes.kill());
    const ports = processes.places.map(({ port }) => port);
    const clients = await clientsBehindRelays(ports, context);
    const locks = await acquireEach(clients, 'held', 10_000);
    const waits = clients.map((client, i) => client.acquire(`held-${i}`, WAIT));

    for (const place of processes.places) {
      await place.stop();
      await place.start();
      await place.server.serving();
    }

    for (const [i, lock] of locks.entries()) {
      expect(await clients[i].verify(`held-${i}`, lock.fencingToken)).toBe(true);
      await lock.release();
      expect((await waits[i]).fencingToken).toBeGreaterThan(lock.fencingToken);
    }
  });

  test('TLS with a private authority, API keys, and tokens that are replaced', async (context) => {
    const folder = await folderFor(context);
    const write = async (file: string, text: string): Promise<string> => {
      await writeFile(join(folder, file), text, { mode: 0o600 });
      return join(folder, file);
    };
    const [old, fresh] = [makeKey(), makeKey()];
    const writeKeys = ({ id, hash }: typeof old): Promise<string> =>
      write(
        'keys.yaml',
        JSON.stringify({ keys: [{ id, hash, principal: 'worker', rights: ['lock', 'read'] }] }),
      );
    const { cert, key } = await stage.authority.issue();
    const tls = ['--tls-cert', await write('cert.pem', cert), '--tls-key', await write('key.pem', key)];
    const server = await spawnHoldfast({ folder, args: [...tls, '--keys', await writeKeys(old)] });
    context.onTestFinished(() => server.kill());
    await server.listening();
    const tokenFile = await write('token', `${old.key}\n`);
    const options = { urls: [`https://127.0.0.1:${server.port}`], caFile: stage.caFile };
    const open = async (more: object): Promise<Client[]> => {
      const clients = await Promise.all(
        stage.drivers.map((driver) => driver.client({ ...options, ...more })),
      );
      context.onTestFinished(async () => void (await Promise.all(clients.map((client) => client.close()))));
      return clients;
    };
    const [renewing, fixed] = [await open({ tokenFile }), await open({ apiKey: old.key })];
    const locks = await acquireEach(renewing, 'held', 600_000);
    await acquireEach(fixed, 'fixed', 600_000);
    for (const client of renewing) expect(await client.list({ prefix: 'held-' })).toHaveLength(locks.length);
    const failing = fixed.map((client, i) => client.acquire(`held-${i}`, WAIT));

    await write('token', fresh.key);
    await writeKeys(fresh);
    server.signal('SIGHUP');

    for (const wait of failing) await expect(wait).rejects.toMatchObject({ code: 'unauthenticated' });
    for (const lock of locks) await lock.release();

    const stranger = await write('stranger.pem', (await createAuthority(Date.now())).cert);
    // The first is Node, which trusts the same authorities for all its clients.
    const [, ...distrusting] = await open({ apiKey: fresh.key, caFile: stranger, timeoutMs: 300 });
    for (const client of distrusting) {
      await until(async () => {
        const error = await client.get('a').catch((reason) => reason);
        expect(error.code).toBe('unavailable');
        return error.message.includes('certificate');
      }, EVENTUALLY);
    }

    for (const client of await open({ urls: [`http://127.0.0.1:${server.port}`], timeoutMs: 300 })) {
      await until(async () => {
        // TypeScript keeps the network's error out of the message.
        const { message, cause = message } = await client.get('a').catch((reason) => reason);
        return cause.includes('if it takes only TLS, use https://');
      }, EVENTUALLY);
    }
  });
});
