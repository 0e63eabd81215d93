/** Faults between one client and its server. The client's "I hold it" must end before the server's. */
import { execFileSync } from 'node:child_process';
import { closeSync, openSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'vitest';
import { Relay } from '../../client/live/relay.ts';
import { pause } from '../../../harness/servers/holdfast.ts';
import { Driver } from '../driver.ts';
import { expectEndsFirst, scenario, stage, EVENTUALLY, untilFree, untilQueued, WAIT } from '../stage.ts';
import { until } from '../../../harness/patience.ts';

/** What a proxy responds when it can't, or won't, pass a request on. */
function proxyResponse(status: string, body = ''): string {
  return `HTTP/1.1 ${status}\r\nConnection: close\r\nContent-Length: ${body.length}\r\n\r\n${body}`;
}

scenario('a silent cut ends the lock at the client first', async ({ client, relay, witness, name }) => {
  // The lock delay is for the way of the signal to this test, on a busy machine.
  const lock = await client.acquire(name, { ttlMs: 3_000, lockDelayMs: 2_000 });
  relay.isCut = true;
  const losing = lock.lost();
  const rival = witness.elect(name).then(() => 'granted to the rival');
  await pause(500);
  await expectEndsFirst(lock, name);
  expect(await Promise.race([losing, rival])).toBe('expired');
  await rival;
  relay.isCut = false;
  await expect(lock.release()).rejects.toMatchObject({ code: 'lock_lost', reason: 'expired' });
});

scenario('after a silent cut, locks and waits go on at another URL', async (scene) => {
  const { driver, relay, witness, name, onTestFinished } = scene;
  const spare = await Relay.start(stage.entry.port, stage.entry.prefix);
  spare.ownResponse = proxyResponse('503 Service Unavailable');
  const client = await driver.client({ urls: [spare.url, relay.url], clusterId: stage.clusterId });
  onTestFinished(() => client.close().finally(() => spare.stop()));
  const lock = await client.acquire(name);
  const first = client.acquire(name, WAIT);
  await untilQueued(name, 1);
  const second = witness.elect(name).then(() => undefined);
  await untilQueued(name, 2);
  spare.ownResponse = undefined;
  relay.isCut = true;
  await lock.release();
  expect(await Promise.race([first, second])).toBeDefined();
  await (await first).release();
  await second;
});

scenario('a frozen client trusts neither its lock nor a late grant', async (scene) => {
  const { relay, witness, name, onTestFinished } = scene;
  const driver = new Driver(scene.driver.language, stage.caFile);
  onTestFinished(() => driver.stop());
  const client = await driver.client({ urls: [relay.url] });
  const awaited = `${name}/awaited`;
  const first = await witness.acquire(awaited);
  const waiting = client.acquire(awaited, { ...WAIT, ttlMs: 2_000 });
  await untilQueued(awaited, 1);
  const lock = await client.acquire(name, { ttlMs: 2_000 });
  driver.signal('SIGSTOP');
  await first.release();
  const [, rival] = await Promise.all([witness.elect(name), witness.elect(awaited)]);
  const remaining = lock.remainingMs();
  driver.signal('SIGCONT');
  expect(await remaining).toBe(0);
  expect(await lock.lost()).toBe('expired');
  await Promise.race([waiting, untilQueued(awaited, 1)]);
  await rival.release();
  expect((await waiting).fencingToken).toBeGreaterThan(rival.fencingToken);
});

scenario('a grant whose response was lost is found again', async ({ client, relay, witness, name }) => {
  const first = await witness.acquire(name);
  const waiting = client.acquire(name, WAIT);
  await untilQueued(name, 1);
  relay.isCut = true;
  await first.release();
  const [{ fencingToken }] = (await witness.get(name)).holders;
  await pause(500);
  relay.isCut = false;
  const lock = await waiting;
  expect(lock.fencingToken).toBe(fencingToken);
  relay.isCut = true;
  await pause(100);
  await expectEndsFirst(lock, name);
  relay.isCut = false;
});

scenario('a cancelled call leaves no wait and no lock', async ({ client, relay, witness, name }) => {
  const first = await witness.acquire(name);
  const waiting = client.acquireCancellably(name, WAIT);
  await untilQueued(name, 1);
  await expect(waiting.cancel()).rejects.toMatchObject({ code: 'cancelled' });
  await untilQueued(name, 0);

  const granted = client.acquireCancellably(name, WAIT);
  await untilQueued(name, 1);
  relay.isCut = true;
  await first.release();
  expect((await witness.get(name)).held).toBe(true);
  await expect(granted.cancel()).rejects.toMatchObject({ code: 'cancelled' });
  relay.isCut = false;
  await untilFree(name);
});

scenario(
  'a forced release is signalled, also after a reconnect',
  async ({ client, relay, witness, name }) => {
    const locks = await Promise.all([1, 2].map(() => client.acquire(name, { shared: true })));
    await witness.forceRelease(name, { reason: 'test', fencingToken: locks[0].fencingToken });
    expect(await locks[0].lost()).toBe('forced');
    relay.reset();
    await witness.forceRelease(name, { reason: 'test' });
    expect(await locks[1].lost()).toMatch(/^(forced|not_held)$/);
    await expect(locks[0].release()).rejects.toMatchObject({ code: 'lock_lost', reason: 'forced' });
  },
);

for (const [status, body] of [
  ['404 Not Found', 'no route'],
  ['401 Unauthorized', '{"code":"unauthenticated"}'],
  ['502 Bad Gateway', ''],
  ['200 OK', '<html>Sign in</html>'],
]) {
  scenario(`a lock and a wait outlast a proxy's ${status}`, async ({ client, relay, name }) => {
    const lock = await client.acquire(name);
    const waiting = client.acquire(name, WAIT);
    await untilQueued(name, 1);
    relay.ownResponse = proxyResponse(status, body);
    relay.reset();
    await until(() => relay.ownResponses > 1, EVENTUALLY);
    relay.ownResponse = undefined;
    await lock.release();
    await waiting;
  });
}

scenario("a timeout reports the proxy's status", async ({ driver, relay, name, onTestFinished }) => {
  relay.ownResponse = proxyResponse('404 Not Found');
  const client = await driver.client({ urls: [relay.url], timeoutMs: 300 });
  onTestFinished(() => client.close());
  // On a busy machine, the first calls may end before the proxy has responded.
  await until(async () => {
    const error = await client.acquire(name).catch((reason) => reason);
    expect(error.code).toBe('unavailable');
    return error.message.includes('status 404');
  }, EVENTUALLY);
});

for (const call of ['elect', 'watch'] as const) {
  scenario(`${call} warns of each new reason why it reaches no server, and keeps trying`, async (scene) => {
    const { driver, relay, name, onTestFinished } = scene;
    relay.ownResponse = '';
    const client = await driver.client({ urls: [relay.url], timeoutMs: 300 });
    onTestFinished(() => client.close());
    const before = driver.stderr.length;
    const result = call === 'elect' ? client.elect(name) : (await client.watch(name))(() => true);
    await until(() => driver.stderr.includes(new URL(relay.url).host, before), EVENTUALLY);
    relay.ownResponse = 'HTTP/1.1 418 Teapot\r\nContent-Length: 0\r\n\r\n';
    const warnings = () =>
      driver.stderr.match(new RegExp(`:${new URL(relay.url).port}\\S* responded with status 418`, 'g'));
    await until(() => warnings() !== null, EVENTUALLY);
    relay.ownResponse = undefined;
    await result;
    expect(warnings()).toHaveLength(1);
  });
}

scenario('a watch with a timeout reports an outage, and one without goes on', async (scene) => {
  const { client, relay, witness, name } = scene;
  const patient = await client.watch(name);
  await patient(() => true);
  relay.ownResponse = proxyResponse('502 Bad Gateway');
  relay.reset();
  const timed = await client.watch(name, 300);
  await expect(timed(() => false)).rejects.toMatchObject({ code: 'unavailable' });
  await witness.acquire(name);
  relay.ownResponse = undefined;
  await patient(({ holders }) => holders.length === 1);
});

for (const fault of ['fails', 'hangs']) {
  scenario(`a token function that ${fault} does not prevent a reconnect`, async (scene) => {
    const { driver, relay, witness, name, onTestFinished } = scene;
    const tokenFile = join(stage.folder.path, `token-${name}`);
    writeFileSync(tokenFile, '');
    const client = await driver.client({ urls: [relay.url], tokenFile });
    onTestFinished(() => client.close());
    const lock = await client.acquire(name);
    rmSync(tokenFile);
    if (fault === 'hangs') {
      execFileSync('mkfifo', [tokenFile]);
      onTestFinished(() => closeSync(openSync(tokenFile, 'r+')));
    }
    relay.reset();
    await witness.forceRelease(name, { reason: 'test' });
    // Only a renewal over a new connection can find this out.
    expect(await lock.lost()).toBe('not_held');
  });
}

scenario('a dead connection gets one grant at most, and its waits go on when it is back', async (scene) => {
  const { client, relay, witness, name } = scene;
  const holder = await witness.acquire(name);
  const waits = [1, 2, 3].map(() => client.acquire(name, { ...WAIT, ttlMs: 4_000 }));
  await untilQueued(name, waits.length);
  relay.isCut = true;
  await holder.release();
  const grants = new Set<number>();
  for await (const { holders } of witness.watch(name)) {
    for (const { fencingToken } of holders) grants.add(fencingToken);
    // The other waits stay in the queue, and are passed over.
    if (holders.length === 0) break;
  }
  expect(grants.size).toBeLessThanOrEqual(1);

  relay.isCut = false;
  await Promise.all(waits.map(async (wait) => (await wait).release()));
});
