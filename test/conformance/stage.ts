/** What the scenarios share: one real server, one driver per language, and a certificate authority. */
import { mkdtemp, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test, type TestContext } from 'vitest';
import { type Authority, createAuthority } from '../../src/cli/dev/local-authority.ts';
import { Holdfast } from '../../src/client/index.ts';
import { Relay } from '../client/live/relay.ts';
import {
  type HoldfastServer,
  type ServerOptions,
  startHoldfast,
  temporaryFolder,
} from '../../harness/servers/holdfast.ts';
import { type Nginx, NGINX_PREFIX, startNginx } from '../../harness/servers/nginx.ts';
import {
  buildDrivers,
  type Client,
  type ClientOptions,
  Driver,
  type Held,
  type Language,
  LANGUAGES,
  ROUTING,
} from './driver.ts';
import { until } from '../../harness/patience.ts';
import { startRestored } from './restored-server.ts';
import { Tap } from './tap.ts';

/** If it is set, clients reach the server through the supplied nginx, and the server has this front end. */
export const FRONT_BEHIND_NGINX = process.env['HOLDFAST_TEST_BEHIND_NGINX'];

/** A wait that ends only with its grant. */
export const WAIT = { waitMs: 3_600_000 };

class Stage {
  folder!: Awaited<ReturnType<typeof temporaryFolder>>;
  authority!: Authority;
  caFile = '';
  server!: HoldfastServer;
  clusterId = '';
  /** Where relays and taps lead. */
  entry = { port: 0, prefix: '' };
  private nginx: Nginx | undefined;
  /** Connects directly, and tells what the server believes. */
  witness!: Holdfast;
  drivers: Driver[] = [];

  async start(): Promise<void> {
    this.folder = await temporaryFolder();
    this.authority = await createAuthority(Date.now());
    this.caFile = join(this.folder.path, 'ca.pem');
    await writeFile(this.caFile, this.authority.cert);
    const args = FRONT_BEHIND_NGINX ? ['--front', FRONT_BEHIND_NGINX] : [];
    if (ROUTING) args.push('--direct-routing');
    [this.server] = await Promise.all([startRestored(this.folder.path, args), buildDrivers()]);
    this.clusterId = await clusterOf(this.server);
    if (FRONT_BEHIND_NGINX)
      this.nginx = await startNginx({ folder: this.folder.path, ports: [this.server.port] });
    this.entry = { port: (this.nginx ?? this.server).port, prefix: this.nginx ? NGINX_PREFIX : '' };
    this.witness = new Holdfast({ url: this.server.url, ttlMs: 600_000, timeoutMs: 120_000 });
    const present = LANGUAGES.filter(({ isMissing }) => !isMissing);
    this.drivers = present.map(({ language }) => new Driver(language, this.caFile));
  }

  driverOf(language: Language): Driver {
    return this.drivers.find((driver) => driver.language === language)!;
  }

  /** One client per language. */
  clients(urls = [(this.nginx ?? this.server).url]): Promise<Client[]> {
    return Promise.all(this.drivers.map((driver) => driver.client({ urls })));
  }

  async stop(): Promise<void> {
    await Promise.all([
      this.witness?.close({ releaseLocks: true }),
      ...this.drivers.map((driver) => driver.stop()),
    ]);
    await this.nginx?.stop();
    await this.server?.kill();
    await this.folder?.remove();
  }
}

export async function clusterOf({ url }: HoldfastServer): Promise<string> {
  return (await fetch(`${url}/healthz`)).headers.get('holdfast-cluster')!;
}

export const stage = new Stage();
beforeAll(() => stage.start(), 900_000);
afterAll(() => stage.stop());

export interface Scene {
  readonly driver: Driver;
  /** It reaches the server through `relay`. */
  readonly client: Client;
  readonly relay: Relay;
  readonly witness: Holdfast;
  /** A lock name that no other test uses. */
  readonly name: string;
  readonly onTestFinished: TestContext['onTestFinished'];
}

/** Declares one test per language. */
export function scenario(
  title: string,
  play: (scene: Scene) => Promise<void>,
  isSkipped = false,
  only?: readonly Language[],
): void {
  if (!LANGUAGES.some(({ language }) => only?.includes(language) ?? true)) return;
  describe.concurrent(title, () => inEachLanguage(play, isSkipped, only));
}

/** Declares the tests of a scenario in the current suite. */
export function inEachLanguage(
  play: (scene: Scene) => Promise<void>,
  isSkipped = false,
  only?: readonly Language[],
): void {
  for (const { language, isMissing } of LANGUAGES) {
    if (only?.includes(language) === false) continue;
    test.skipIf(isMissing || isSkipped)(language, async ({ task, onTestFinished }) => {
      const driver = stage.driverOf(language);
      const relay = await Relay.start(stage.entry.port, stage.entry.prefix);
      const urls = ROUTING ? [relay.url, relay.url.replace('127.0.0.1', 'localhost')] : [relay.url];
      const client = await driver.client({ urls, routing: ROUTING });
      onTestFinished(() => client.close().finally(() => relay.stop()));
      await play({ driver, client, relay, witness: stage.witness, name: task.id, onTestFinished });
    });
  }
}

/** Opens another client for the scene. */
export async function open(
  { driver, onTestFinished }: Pick<Scene, 'driver' | 'onTestFinished'>,
  options: ClientOptions,
): Promise<Client> {
  const client = await driver.client(options);
  onTestFinished(() => client.close());
  return client;
}

export async function tapped(
  scene: Scene,
  timeoutMs?: number,
  to = stage.entry,
): Promise<{ tap: Tap; client: Client }> {
  const tap = await Tap.start(to.port, to.prefix);
  scene.onTestFinished(() => tap.stop());
  return { tap, client: await open(scene, { urls: [tap.url], ...(timeoutMs && { timeoutMs }) }) };
}

/** Starts another server for the current suite. */
export function useServer(optionsOf: () => Promise<Omit<ServerOptions, 'folder'>>): () => HoldfastServer {
  let server: HoldfastServer;
  beforeAll(async () => {
    const folder = await mkdtemp(join(stage.folder.path, 'server-'));
    server = await startHoldfast({ folder, ...(await optionsOf()) });
    return () => server.kill();
  });
  return () => server;
}

/** Returns names in sorted order. */
export function namesBelow(name: string, count: number): string[] {
  return Array.from({ length: count }, (_, i) => `${name}/${String(i).padStart(6, '0')}`);
}

export const EVENTUALLY = { timeout: 120_000, interval: 50, failFast: true };

export async function untilQueued(name: string, count: number): Promise<void> {
  await until(async () => (await stage.witness.get(name)).queueLength === count, EVENTUALLY);
}

export async function untilFree(name: string): Promise<void> {
  await until(async () => !(await stage.witness.get(name)).held, EVENTUALLY);
}

/** The server is asked first, so its time can only be the longer one. No renewal may succeed meanwhile. */
export async function expectEndsFirst(held: Held, name: string): Promise<void> {
  const { holders } = await stage.witness.get(name);
  const claim = holders.find(({ fencingToken }) => fencingToken === held.fencingToken);
  expect(await held.remainingMs()).toBeLessThanOrEqual(claim?.expiresInMs ?? 0);
}
