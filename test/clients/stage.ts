/** What the scenarios share: one real server, one driver per language, and a certificate authority. */
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test, type TestContext } from 'vitest';
import { type Authority, createAuthority } from '../../src/cli/dev/local-authority.ts';
import { Holdfast } from '../../src/client/index.ts';
import { Relay } from '../client/live/relay.ts';
import { type HoldfastServer, temporaryFolder } from '../servers/holdfast.ts';
import { buildDrivers, type Client, Driver, type Held, type Language, LANGUAGES } from './driver.ts';
import { until } from '../patience.ts';
import { startRestored } from './restored-server.ts';

/** A wait that ends only with its grant. */
export const WAIT = { waitMs: 3_600_000 };

class Stage {
  folder!: Awaited<ReturnType<typeof temporaryFolder>>;
  authority!: Authority;
  caFile = '';
  server!: HoldfastServer;
  /** Connects directly, and tells what the server believes. */
  witness!: Holdfast;
  drivers: Driver[] = [];

  async start(): Promise<void> {
    this.folder = await temporaryFolder();
    this.authority = await createAuthority(Date.now());
    this.caFile = join(this.folder.path, 'ca.pem');
    await writeFile(this.caFile, this.authority.cert);
    [this.server] = await Promise.all([startRestored(this.folder.path), buildDrivers()]);
    this.witness = new Holdfast({ url: this.server.url, ttlMs: 600_000, timeoutMs: 120_000 });
    const present = LANGUAGES.filter(({ isMissing }) => !isMissing);
    this.drivers = present.map(({ language }) => new Driver(language, this.caFile));
  }

  driverOf(language: Language): Driver {
    return this.drivers.find((driver) => driver.language === language)!;
  }

  /** One client per language. */
  clients(urls = [this.server.url]): Promise<Client[]> {
    return Promise.all(this.drivers.map((driver) => driver.client({ urls })));
  }

  async stop(): Promise<void> {
    await Promise.all([this.witness?.close(), ...this.drivers.map((driver) => driver.stop())]);
    await this.server?.kill();
    await this.folder?.remove();
  }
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
export function scenario(title: string, play: (scene: Scene) => Promise<void>, isSkipped = false): void {
  describe.concurrent(title, () => {
    for (const { language, isMissing } of LANGUAGES) {
      test.skipIf(isMissing || isSkipped)(language, async ({ task, onTestFinished }) => {
        const driver = stage.driverOf(language);
        const relay = await Relay.start(stage.server.port);
        const client = await driver.client({ urls: [relay.url] });
        onTestFinished(() => client.close().finally(() => relay.stop()));
        await play({ driver, client, relay, witness: stage.witness, name: task.id, onTestFinished });
      });
    }
  });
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
