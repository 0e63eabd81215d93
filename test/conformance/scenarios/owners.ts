/** Holders and waiters have a name, and it is that of the process that has the claim now. */
import { hostname } from 'node:os';
import { expect } from 'vitest';
import { until } from '../../../harness/patience.ts';
import { labelOf } from '../../../src/client/process-owner.ts';
import { Driver } from '../driver.ts';
import { EVENTUALLY, open, type Scene, scenario, stage, tapped, untilQueued } from '../stage.ts';

async function ownersOf(name: string): Promise<string[]> {
  return (await stage.witness.get(name)).holders.map(({ owner }) => owner);
}

scenario('a lock names its process, unless it has another owner or an empty one', async (scene) => {
  const { client, driver, name } = scene;
  for (const options of [{}, { owner: 'me' }, { owner: '' }])
    await client.acquire(name, { shared: true, ...options });
  expect(await ownersOf(name)).toEqual([driver.defaultOwner, 'me', '']);
});

function driverWith({ driver, onTestFinished }: Scene, variables: NodeJS.ProcessEnv): Driver {
  const started = new Driver(driver.language, stage.caFile, variables);
  onTestFinished(() => started.stop());
  return started;
}

scenario('HOLDFAST_OWNER replaces the default owner, but no other', async (scene) => {
  const { name, witness } = scene;
  const driver = driverWith(scene, { HOLDFAST_OWNER: 'night shift', OTEL_SERVICE_NAME: 'shop' });
  const client = await driver.client({ urls: [stage.server.url] });
  for (const options of [{}, { owner: 'me' }]) await client.acquire(name, { shared: true, ...options });
  await client.adopt(await (await witness.acquire(name, { mode: 'shared' })).detach());
  expect(await ownersOf(name)).toEqual(['night shift', 'me', 'night shift']);
});

scenario('OTEL_SERVICE_NAME replaces the name of the program', async (scene) => {
  const driver = driverWith(scene, { HOLDFAST_OWNER: '', OTEL_SERVICE_NAME: 'my shop' });
  await (await driver.client({ urls: [stage.server.url] })).acquire(scene.name);
  expect(await ownersOf(scene.name)).toEqual([labelOf('my_shop', hostname(), driver.pid)]);
});

scenario('an invalid HOLDFAST_OWNER is named when a client is created', async (scene) => {
  for (const HOLDFAST_OWNER of ['me\n', 'x'.repeat(257)]) {
    const opening = driverWith(scene, { HOLDFAST_OWNER }).client({ urls: [stage.server.url] });
    await expect(opening).rejects.toMatchObject({
      code: 'bad_request',
      message: expect.stringContaining('HOLDFAST_OWNER'),
    });
  }
});

scenario('a session names its process, so its locks need not', async ({ client, driver, name }) => {
  await (await client.session()).acquire(name);
  expect(await ownersOf(name)).toEqual(['']);
  const query = new URLSearchParams({ prefix: name, owner: driver.defaultOwner, sessionOwners: 'true' });
  const page = await fetch(`${stage.server.url}/v1/locks?${query}`);
  expect(await page.json()).toMatchObject({ locks: [{ name }] });
});

scenario('an adopted lock names its adopter, unless it has an explicit owner', async (scene) => {
  const { client, driver, witness, name } = scene;
  for (const options of [{}, { owner: 'order 7' }])
    await client.adopt(await (await witness.acquire(name, { mode: 'shared', ...options })).detach());
  expect(await ownersOf(name)).toEqual([driver.defaultOwner, 'order 7']);
});

scenario(
  'over HTTP, an acquire and an adoption name their process too',
  async (scene) => {
    const { driver, witness, name } = scene;
    const client = await open(scene, { urls: [stage.server.url], transport: 'http' });
    await client.acquire(name, { shared: true });
    await client.elect(name, { shared: true });
    await client.adopt(await (await witness.acquire(name, { mode: 'shared' })).detach());
    expect(await ownersOf(name)).toEqual(Array.from({ length: 3 }, () => driver.defaultOwner));
  },
  false,
  ['TypeScript'],
);

scenario('only an election marks its wait as a standby, also on the next connection', async (scene) => {
  const { tap, client } = await tapped(scene);
  const { witness, name } = scene;
  const marks = () => tap.requests.filter(({ op }) => op === 'acquire').map((one) => one.standby === true);
  await witness.acquire(name);
  await expect(client.acquire(name, { waitMs: 1 })).rejects.toThrow();
  expect(new Set(marks())).toEqual(new Set([false]));
  tap.requests.length = 0;
  void client.elect(name);
  await untilQueued(name, 1);
  tap.breakLinks();
  await until(() => marks().length > 1, EVENTUALLY);
  expect(new Set(marks())).toEqual(new Set([true]));
});
