/** A browser and a server with an audit log and without keys, which the tests of one file share. */
import { join } from 'node:path';
import type { Browser, Page } from 'playwright-core';
import { afterAll, beforeAll, beforeEach } from 'vitest';
import { Cluster } from '../../../harness/servers/cluster.ts';
import type { HoldfastServer } from '../../../harness/servers/holdfast.ts';
import { openChromium } from '../../../harness/servers/programs/chromium.ts';
import { HttpClient } from '../http.ts';
import { openConsole } from './browser.ts';

export interface Scene {
  server: HoldfastServer;
  http: HttpClient;
  readonly open: (hash: string) => Promise<Page>;
}

async function oneServer(cluster: Cluster): Promise<HoldfastServer> {
  return cluster.startHoldfast({ args: ['--audit', join(cluster.folder, 'audit')] });
}

/** @param start starts the servers, and returns the one that serves the console */
export function useScene(start = oneServer): Scene {
  let cluster: Cluster;
  let browser: Browser | undefined;
  const scene = { open: (hash) => openConsole(browser!, scene.server.url, hash) } as Scene;
  beforeAll(async () => {
    cluster = await Cluster.inTemporaryFolder('console');
    scene.server = await start(cluster);
    scene.http = new HttpClient(scene.server.url);
    browser = await openChromium();
  });
  beforeEach(({ skip }) => skip(browser === undefined, 'no browser'));
  afterAll(async () => {
    await browser?.close();
    await cluster?.kill();
  });
  return scene;
}
