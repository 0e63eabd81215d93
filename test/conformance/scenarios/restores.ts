/** A backup is restored on a new machine, and then the old one comes back. */
import { mkdtemp } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, beforeAll, expect } from 'vitest';
import { until } from '../../../harness/patience.ts';
import { type HoldfastServer, pause, startHoldfast } from '../../../harness/servers/holdfast.ts';
import { holdfast } from '../../cli/command.ts';
import { Relay } from '../../client/live/relay.ts';
import { clusterOf, EVENTUALLY, open, scenario, stage } from '../stage.ts';
import { Tap } from '../tap.ts';

let old: HoldfastServer;
let restored: HoldfastServer;

beforeAll(async () => {
  const [from, to] = await Promise.all(
    ['old-', 'new-'].map((start) => mkdtemp(join(stage.folder.path, start))),
  );
  await (await startHoldfast({ folder: from })).kill();
  const backup = join(from, 'backup');
  for (const [folder, ...step] of [
    [from, 'backup', backup],
    [to, 'restore', backup, '--longest-ttl', '1s'],
  ]) {
    const ran = await holdfast(['shards', ...step, '--data', join(folder, 'data')], folder);
    expect(ran.code, ran.stderr).toBe(0);
  }
  [old, restored] = await Promise.all([startHoldfast({ folder: from }), startHoldfast({ folder: to })]);
});

afterAll(() => Promise.all([old?.kill(), restored?.kill()]));

for (const isPinned of [true, false]) {
  const which = isPinned ? 'a pinned client' : 'a client';
  scenario(`${which} that has seen a restore never uses the server that it replaced`, async (scene) => {
    const relay = await Relay.start(restored.port);
    scene.onTestFinished(() => relay.stop());
    const pin = isPinned && { clusterId: await clusterOf(old) };
    const client = await open(scene, { urls: [relay.url], timeoutMs: 2_000, ...pin });
    const read = (): Promise<string> =>
      client.get(scene.name).then(
        () => 'served',
        ({ message }) => message,
      );
    await until(async () => (await read()) === 'served', EVENTUALLY);

    relay.toPort = old.port;
    relay.reset();
    await until(async () => (await read()).includes('older copy'), EVENTUALLY);
    await expect(client.acquire(scene.name)).rejects.toMatchObject({ code: 'unavailable' });
    await expect(client.list({})).rejects.toMatchObject({ code: 'unavailable' });

    relay.toPort = restored.port;
    relay.reset();
    await until(async () => (await read()) === 'served', EVENTUALLY);
  });
}

scenario('a new client that reaches both takes the restored server', async (scene) => {
  const client = await open(scene, { urls: [old.url, restored.url] });
  await client.acquire(scene.name);
  const state = await fetch(`${restored.url}/v1/locks/${encodeURIComponent(scene.name)}`);
  expect(await state.json()).toMatchObject({ held: true });
});

scenario('a late renewal on the replaced server does not count', async (scene) => {
  const [toOld, toRestored] = await Promise.all([Tap.start(old.port), Tap.start(restored.port)]);
  scene.onTestFinished(() => [toOld, toRestored].forEach((tap) => tap.stop()));
  toRestored.isDown = true;
  const clusterId = await clusterOf(old);
  const client = await open(scene, { urls: [toOld.url, toRestored.url], timeoutMs: 10_000, clusterId });
  const lock = await client.acquire(`${scene.name}/late`);
  const [deliverOld, deliverRestored] = [toOld, toRestored].map((tap) =>
    tap.delay(({ op }) => op === 'renew'),
  );
  [toOld.isDown, toRestored.isDown] = [true, false];
  const renewing = lock.renew({});
  await until(() => toRestored.requests.some(({ op }) => op === 'renew'), EVENTUALLY);
  deliverOld();
  await pause(500);
  deliverRestored();
  await expect(renewing).rejects.toMatchObject({ code: 'lock_lost' });
});
