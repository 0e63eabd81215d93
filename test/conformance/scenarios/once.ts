/** `once`: a firing runs until it has succeeded, and never again. */
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { makeKey } from '../../../src/platform/config/access/keys.ts';
import { until } from '../../../harness/patience.ts';
import { pause, startHoldfast } from '../../../harness/servers/holdfast.ts';
import { holdfast } from '../../cli/command.ts';
import { useFolder } from '../../folder.ts';
import { type Client, Driver } from '../driver.ts';
import { EVENTUALLY, scenario, stage, tapped, untilFree, untilQueued, WAIT } from '../stage.ts';

const HOUR_MS = 3_600_000;
const PATIENTLY = { graceMs: HOUR_MS };
const RENEWED_SOON = { ttlMs: 9_000 };
const folder = useFolder();

/** Returns whether the caller has run the firing. Its work succeeds at once. */
async function runs(client: Client, name: string, key: string): Promise<boolean> {
  const firing = await client.once(name, key);
  await firing.finish();
  return firing.ran;
}

/** The service's records of a job, newest first. */
async function firingsOf(name: string): Promise<{ key: string; outcome: string; attempts: number }[]> {
  const response = await fetch(`${stage.server.url}/v1/jobs/${encodeURIComponent(name)}`);
  return ((await response.json()) as { firings: [] }).firings;
}

async function untilRecorded(name: string, outcome: string): Promise<void> {
  await until(async () => (await firingsOf(name))[0]?.outcome === outcome, EVENTUALLY);
}

async function untilRenewed(name: string): Promise<void> {
  let leftMs = Infinity;
  await until(async () => {
    const earlierMs = leftMs;
    leftMs = (await stage.witness.get(name)).holders[0].expiresInMs;
    return leftMs > earlierMs + RENEWED_SOON.ttlMs / 10;
  }, EVENTUALLY);
}

scenario('once: after a failure the next caller runs, and the rest stand by', async ({ client, name }) => {
  const first = await client.once(name, 'monday');
  await first.started();
  const second = await client.once(name, 'monday');
  await untilQueued(name, 1);
  const third = await client.once(name, 'monday');
  await untilQueued(name, 2);
  await first.fail();
  await expect(first.ran).rejects.toThrow(/the work failed/);
  await second.started();
  await second.finish();
  expect([await second.ran, await third.ran, await runs(client, name, 'monday')]).toEqual([
    true,
    false,
    false,
  ]);
  expect(await runs(client, name, 'tuesday')).toBe(true);
  expect(await firingsOf(name)).toMatchObject([
    { key: 'tuesday', outcome: 'succeeded', attempts: 1 },
    { key: 'monday', outcome: 'succeeded', attempts: 2 },
  ]);
  const held = await client.list({ prefix: name });
  expect(held.filter((lock) => lock.name === name || lock.name.includes('monday'))).toEqual([]);
});

scenario('once: a caller that stands by does not wait for the next firing', async ({ client, name }) => {
  const monday = await client.once(name, 'monday');
  await monday.started();
  const tuesday = await client.once(name, 'tuesday');
  await untilQueued(name, 1);
  const standby = await client.once(name, 'monday');
  await untilQueued(name, 2);
  await monday.finish();
  await tuesday.started();
  expect([await standby.ran, await runs(client, name, 'monday')]).toEqual([false, false]);
  await untilQueued(name, 0);
  await tuesday.finish();
  expect(await tuesday.ran).toBe(true);
});

scenario(
  'once: a wait that ends is no success, and nor is a lost lock',
  async ({ client, witness, name }) => {
    const first = await client.once(name, 'monday');
    const lock = await first.started();
    for (const waitMs of [0, 1_000]) {
      const { ran } = await client.once(name, 'monday', { waitMs });
      await expect(ran).rejects.toMatchObject({ code: expect.stringMatching(/lock_held|wait_timeout/) });
    }
    await witness.forceRelease(name, { reason: 'test' });
    await lock.lost();
    await first.finish();
    await expect(first.ran).rejects.toMatchObject({
      code: 'lock_lost',
      reason: 'forced',
      workReturned: true,
    });
    expect(await runs(client, name, 'monday')).toBe(true);
  },
);

scenario('once: a success is forgotten after its keep', async ({ client, name }) => {
  const first = await client.once(name, 'monday', { keepMs: 1_000 });
  await first.finish();
  expect(await first.ran).toBe(true);
  await until(() => runs(client, name, 'monday'), EVENTUALLY);
});

// The first rule: closing lets running firings finish.

scenario(
  'once: a close ends the standbys, and waits for the work without a signal',
  async ({ client, name }) => {
    const [succeeds, fails] = [await client.once(name, 'monday'), await client.once(`${name}/2`, 'monday')];
    await Promise.all([succeeds.started(), fails.started()]);
    const standby = await client.once(name, 'monday');
    await untilQueued(name, 1);
    let isClosed = false;
    const closing = client.close(PATIENTLY).then(() => (isClosed = true));
    await expect(standby.ran).rejects.toMatchObject({ code: 'closed' });
    await fails.fail();
    await expect(fails.ran).rejects.toThrow(/the work failed/);
    await untilRecorded(`${name}/2`, 'failed');
    expect([await succeeds.wasTold(), isClosed]).toEqual([false, false]);
    await succeeds.finish();
    await closing;
    expect(await firingsOf(name)).toMatchObject([{ outcome: 'succeeded', attempts: 1 }]);
    expect(await succeeds.ran).toBe(true);
  },
);

scenario(
  'once: work that outlasts a close is logged, renewed and recorded',
  async ({ client, driver, name }) => {
    const firing = await client.once(name, 'monday', RENEWED_SOON);
    const lock = await firing.started();
    await client.close({ graceMs: 0 });
    const isLogged = (line: string): boolean => line.includes(name) && line.includes('still running');
    await until(() => driver.stderr.split('\n').some(isLogged), EVENTUALLY);
    await untilRenewed(name);
    await lock.renew();
    expect(await firing.wasTold()).toBe(false);
    await firing.finish();
    expect(await firing.ran).toBe(true);
    expect(await firingsOf(name)).toMatchObject([{ outcome: 'succeeded' }]);
    await untilFree(name);
  },
);

scenario('once: a close begins when the last firing has ended', async ({ client, witness, name }) => {
  const [early, late] = [await client.once(`${name}/2`, 'monday'), await client.once(name, 'monday')];
  await Promise.all([early.started(), late.started()]);
  const [before, blocker] = [await client.acquire(`${name}/before`), await witness.acquire(`${name}/busy`)];
  const waiting = client.acquire(blocker.name, WAIT);
  await untilQueued(blocker.name, 1);
  const leadership = await (await client.campaign(`${name}/leader`, RENEWED_SOON)).nextLeadership();
  const follower = client.elect(`${name}/leader`);
  await untilQueued(`${name}/leader`, 1);

  const closing = client.close(PATIENTLY);
  expect(await leadership.lost()).toBe('closed');
  await expect(follower).rejects.toMatchObject({ code: 'closed' });
  await expect(client.elect(`${name}/free`)).rejects.toMatchObject({ code: 'closed' });
  await expect((await client.once(`${name}/free`, 'monday')).ran).rejects.toMatchObject({ code: 'closed' });
  await early.finish();
  expect(await early.ran).toBe(true);
  await untilRenewed(`${name}/leader`);
  await blocker.release();
  const session = await client.session();
  const others = [before, await waiting, await session.acquire(`${name}/in-session`), session];
  for (const held of others) expect(await held.remainingMs()).toBeGreaterThan(0);
  expect(await client.list({ prefix: `${name}/before` })).toHaveLength(1);

  await late.finish();
  expect(await late.ran).toBe(true);
  for (const held of others) expect(await held.lost()).toBe('closed');
  await expect(client.get(name)).rejects.toMatchObject({ code: 'closed' });
  for (const held of [leadership, ...others])
    await expect(held.release()).rejects.toMatchObject({ code: 'lock_lost' });
  await closing;
});

scenario('once: a client finishes closing after work that outlasts the close', async ({ client, name }) => {
  const firing = await client.once(name, 'monday');
  await firing.started();
  const before = await client.acquire(`${name}/before`);
  await client.close({ graceMs: 0 });
  await before.assertHeld();
  const locks = [before, await client.acquire(`${name}/after`)];
  await firing.fail();
  await untilRecorded(name, 'failed');
  for (const [i, one] of [`${name}/before`, `${name}/after`].entries()) {
    expect(await locks[i].lost()).toBe('closed');
    expect((await stage.witness.get(one)).held).toBe(true);
    await expect(locks[i].release()).rejects.toMatchObject({ code: 'lock_lost', reason: 'closed' });
    await untilFree(one);
  }
});

scenario('once: a close that releases locks does so after the last firing', async ({ client, name }) => {
  const firing = await client.once(name, 'monday');
  await firing.started();
  const lock = await client.acquire(`${name}/other`);
  await client.close({ graceMs: 0, releaseLocks: true });
  await lock.renew();
  await firing.finish();
  expect(await firing.ran).toBe(true);
  await untilFree(`${name}/other`);
});

// The second rule: work that was told to stop has failed, whatever it returns.

scenario('once: a close that disconnects at once is a loss', async ({ client, name }) => {
  const firing = await client.once(name, 'monday');
  await firing.started();
  const closing = client.close({ release: false, ...PATIENTLY });
  await until(() => firing.wasTold(), EVENTUALLY);
  await firing.finish();
  await expect(firing.ran).rejects.toMatchObject({ code: 'lock_lost', reason: 'closed', workReturned: true });
  await closing;
  await untilRecorded(name, 'failed');
});

scenario('once: a loss after a close still reaches the work', async ({ client, witness, name }) => {
  const firing = await client.once(name, 'monday', RENEWED_SOON);
  await firing.started();
  await client.close({ graceMs: 0 });
  await witness.forceRelease(name, { reason: 'test' });
  await until(() => firing.wasTold(), EVENTUALLY);
  await firing.finish();
  await expect(firing.ran).rejects.toMatchObject({ code: 'lock_lost', workReturned: true });
});

scenario('once: cancelled work keeps its lock until it returns, and has failed', async ({ client, name }) => {
  const firing = await client.once(name, 'monday', RENEWED_SOON);
  await firing.started();
  const standby = await client.once(name, 'monday');
  await untilQueued(name, 1);
  for (const call of [standby, firing]) await call.cancel();
  await expect(standby.ran).rejects.toMatchObject({ code: 'cancelled' });
  await until(() => firing.wasTold(), EVENTUALLY);
  await untilQueued(name, 0);
  await untilRenewed(name);
  await firing.finish();
  await expect(firing.ran).rejects.toMatchObject({ code: 'cancelled' });
  await untilRecorded(name, 'failed');
  expect(await runs(client, name, 'monday')).toBe(true);
});

scenario('once: a cancellation reaches every check, also after the release', async ({ client, name }) => {
  const firing = await client.once(name, 'monday');
  const lock = await firing.started();
  const expectStopped = async (): Promise<void> => {
    await expect(lock.assertHeld()).rejects.toMatchObject({ reason: 'cancelled' });
    expect([await lock.remainingMs(), await lock.lost()]).toEqual([0, 'cancelled']);
  };
  await lock.assertHeld();
  await firing.cancel();
  await expectStopped();
  await lock.renew();
  await firing.finish();
  await expect(firing.ran).rejects.toMatchObject({ code: 'cancelled' });
  await untilRecorded(name, 'failed');
  await expectStopped();
});

scenario('once: the record survives a lost response', async (scene) => {
  const { tap, client } = await tapped(scene);
  const firing = await client.once(scene.name, 'monday');
  await firing.started();
  tap.dropsResponses = true;
  await firing.finish();
  await untilRecorded(scene.name, 'succeeded');
  tap.breakLinks();
  tap.dropsResponses = false;
  expect(await firing.ran).toBe(true);
});

scenario('once: a record that is rejected is an error', async (scene) => {
  const { tap, client } = await tapped(scene);
  const firing = await client.once(scene.name, 'monday');
  await firing.started();
  Object.assign(tap, { rejectsCalls: true, rejection: 'quota_exceeded' });
  await firing.finish();
  await expect(firing.ran).rejects.toMatchObject({ code: 'not_recorded' });
});

scenario('once: outages longer than the timeout end neither the wait nor the record', async (scene) => {
  const { tap, client } = await tapped(scene, 1_000);
  const outage = async (): Promise<void> => {
    await pause(1_500);
    tap.isDown = false;
  };
  tap.goDown();
  const firing = await client.once(scene.name, 'monday');
  await outage();
  await Promise.race([firing.started(), firing.ran]);
  tap.goDown();
  await firing.finish();
  await outage();
  expect(await firing.ran).toBe(true);
});

scenario('once: invalid arguments fail before the work', async ({ client, name }) => {
  const calls = [
    client.once(name, ''),
    client.once(name, 'line\nbreak'),
    client.once(name, 'é'.repeat(257)),
    client.once(name, 'monday', { keepMs: 999 }),
    client.once('n'.repeat(513), 'monday'),
  ];
  for (const { ran } of await Promise.all(calls))
    await expect(ran).rejects.toMatchObject({ code: 'bad_request' });
});

scenario('once: a process that dies at its work leaves the firing to the next', async (scene) => {
  const { client, driver, name, onTestFinished } = scene;
  const doomed = new Driver(driver.language, stage.caFile);
  onTestFinished(() => doomed.stop());
  const first = await (
    await doomed.client({ urls: [stage.server.url] })
  ).once(name, 'monday', { ttlMs: 3_000 });
  await first.started();
  const next = runs(client, name, 'monday');
  await doomed.stop();
  expect(await next).toBe(true);
});

scenario('a lock that is kept during close stays held', async ({ client, relay, name }) => {
  const held = [await client.acquire(name), await client.acquireAll([`${name}/a`, `${name}/b`])];
  const closing = client.close(PATIENTLY);
  for (const one of held) expect(await one.lost()).toBe('closed');
  // A closing client waits only half a second for releases, but a keep has the whole grace period.
  relay.delayMs = 400;
  await Promise.all(held.map((one) => one.release({ keepMs: HOUR_MS })));
  await closing;
  for (const one of held) await one.release();
  for (const kept of [name, `${name}/a`, `${name}/b`])
    expect((await stage.witness.get(kept)).holders[0].expiresInMs).toBeGreaterThan(HOUR_MS / 2);
});

describe.concurrent('once between languages', () => {
  test('the clients and the command agree on one firing', async ({ task }) => {
    // An id may begin with a dash, which the command would take for an option.
    const name = `job${task.id}`;
    const clients = await stage.clients();
    const command = (script: string) =>
      holdfast(
        ['run', name, '--once', 'monday', '--url', stage.server.url, '--', 'sh', '-c', script],
        folder,
      );
    expect(await command('exit 3')).toMatchObject({ code: 3 });
    const blocker = await stage.witness.acquire(name);
    const results = Promise.all(clients.map((client) => runs(client, name, 'monday')));
    await untilQueued(name, clients.length);
    const standby = command('echo ran');
    await untilQueued(name, clients.length + 1);
    await blocker.release();
    expect((await results).filter(Boolean)).toHaveLength(1);
    expect(await standby).toMatchObject({ code: 0, stdout: '', stderr: '' });
  });

  test('all agree on names and keys at the limits', async ({ task }) => {
    const clients = await stage.clients();
    const longest = task.id.padEnd(512, 'n');
    const cases = [
      [`${task.id}/é#once`, 'a=b 😀:{}%'],
      [longest, 'k'.repeat(512)],
      [longest, `${'k'.repeat(511)}l`],
      [longest, '😀'.repeat(128)],
    ];
    for (const [i, [name, key]] of cases.entries()) {
      expect(await runs(clients[i % clients.length], name, key)).toBe(true);
      expect((await firingsOf(name))[0]).toMatchObject({ key });
      for (const client of clients) expect(await runs(client, name, key)).toBe(false);
    }
  });

  test('a key with a prefix and the right lock is enough, also across a restart', async (context) => {
    const { id, hash, key: apiKey } = makeKey();
    // The harness probes the second prefix.
    const keys = [{ id, hash, principal: 'cron', prefixes: ['report', 'is-it-serving'], rights: ['lock'] }];
    await writeFile(join(folder, 'keys.yaml'), JSON.stringify({ keys }), { mode: 0o600 });
    const options = { folder, args: ['--keys', join(folder, 'keys.yaml')], apiKey };
    let server = await startHoldfast(options);
    const clients = await Promise.all(stage.drivers.map((one) => one.client({ urls: [server.url], apiKey })));
    context.onTestFinished(async () => {
      await Promise.all(clients.map((client) => client.close()));
      await server.kill();
    });
    const names = clients.map((_, i) => `report-${i}`.padEnd(512, 'n'));
    const each = <T>(call: (client: Client, name: string) => Promise<T>) =>
      Promise.all(clients.map((client, i) => call(client, names[i])));
    expect(await each((client, name) => runs(client, name, 'monday'))).not.toContain(false);
    const running = await each((client, name) => client.once(name, 'tuesday'));
    await Promise.all(running.map((firing) => firing.started()));
    const standbys = each((client, name) => runs(client, name, 'tuesday'));

    await server.kill();
    await Promise.all(running.map((firing) => firing.finish()));
    server = await startHoldfast({ ...options, port: server.port });
    expect(await Promise.all(running.map(({ ran }) => ran))).not.toContain(false);
    expect(await standbys).not.toContain(true);
    expect(await each((client, name) => runs(client, name, 'monday'))).not.toContain(true);
    expect(await each((client, name) => runs(client, name, 'wednesday'))).not.toContain(false);
  });
});
