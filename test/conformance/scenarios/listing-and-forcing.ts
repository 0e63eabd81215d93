/** The two calls for operators. A listing may be sent again and again, but a forced release never twice. */
import { setTimeout as sleep } from 'node:timers/promises';
import { expect } from 'vitest';
import { until } from '../../../harness/patience.ts';
import type { Language } from '../driver.ts';
import { EVENTUALLY, type Scene, scenario, tapped } from '../stage.ts';
import { Tap } from '../tap.ts';

/** The TypeScript client lists over HTTP, and the tap doesn't read its forced releases. */
const ON_JSON_SOCKETS: readonly Language[] = ['Python', 'Go', 'Java'];
const UNKNOWN = { code: 'outcome_unknown', message: expect.stringContaining('may have taken effect') };
/** Well beyond the time after which a client leaves a server that delays a call. */
const DELAY_MS = 3_000;

const onSocket = (title: string, play: (scene: Scene) => Promise<void>): void =>
  scenario(title, play, false, ON_JSON_SOCKETS);
const copiesOf = (tap: Tap, wanted: string): number => tap.requests.filter(({ op }) => op === wanted).length;

onSocket('after a broken connection, a listing is sent again, but a forced release is not', async (scene) => {
  const { witness, name } = scene;
  const { tap, client } = await tapped(scene);
  await witness.acquire(`${name}/`);
  void tap.withhold(({ op }) => op === 'list');
  expect(await client.list({ prefix: `${name}/` })).toHaveLength(1);
  void tap.withhold(({ op }) => op === 'force');
  await expect(client.forceRelease(`${name}/`, 'test')).rejects.toMatchObject(UNKNOWN);
  expect((await client.get(`${name}/`)).holders).toHaveLength(1);
  expect([copiesOf(tap, 'list'), copiesOf(tap, 'force')]).toEqual([2, 1]);
});

onSocket('a forced release is retried only after a rejection that had no effect', async (scene) => {
  const { witness, name } = scene;
  const { tap, client } = await tapped(scene);
  await witness.acquire(name);
  tap.rejectsCalls = true;
  tap.rejection = 'outcome_unknown';
  await expect(client.forceRelease(name, 'test')).rejects.toMatchObject(UNKNOWN);
  expect(copiesOf(tap, 'force')).toBe(1);
  tap.rejection = 'moving';
  const forcing = client.forceRelease(name, 'test');
  await until(() => copiesOf(tap, 'force') > 2, EVENTUALLY);
  tap.rejectsCalls = false;
  expect(await forcing).toBe(1);
});

onSocket('a forced release that times out after it was sent has an unknown outcome', async (scene) => {
  const { tap, client } = await tapped(scene, DELAY_MS);
  tap.rejectsCalls = true;
  tap.heldOp = 'force';
  await until(async () => {
    const error = await client.forceRelease(scene.name, 'test').catch((reason) => reason);
    expect(error).toMatchObject(copiesOf(tap, 'force') === 0 ? { code: 'unavailable' } : UNKNOWN);
    return copiesOf(tap, 'force') > 0;
  }, EVENTUALLY);
  expect(copiesOf(tap, 'force')).toBe(1);
});

onSocket(
  'a client stays with a server that is slow to list or to force, until it is closed',
  async (scene) => {
    const { tap, client } = await tapped(scene, 600_000);
    tap.process = { load: 0, region: 'here' };
    await client.get(scene.name);
    tap.callsToHold = 2;
    const listing = client.list({}).catch((error: unknown) => error);
    await until(() => copiesOf(tap, 'list') === 1, EVENTUALLY);
    const forcing = client.forceRelease(scene.name, 'test').catch((error: unknown) => error);
    await until(() => copiesOf(tap, 'force') === 1, EVENTUALLY);
    const { handshakes } = tap;
    Tap.askToMove(tap.used.at(-1)!, 100);
    await sleep(DELAY_MS);
    expect(tap.handshakes).toBe(handshakes);
    await client.close();
    expect([await listing, await forcing]).toMatchObject([{ code: 'closed' }, UNKNOWN]);
  },
);

onSocket('a server without the op list is too old to list, and still serves other calls', async (scene) => {
  const { tap, client } = await tapped(scene);
  tap.unknownOp = 'list';
  await expect(client.list({})).rejects.toMatchObject({ code: 'server_too_old' });
  expect(await client.forceRelease(scene.name, 'test')).toBe(0);
});
