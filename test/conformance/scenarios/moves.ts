/** A client moves when its server asks for that and a lighter one is near, and stays when its server is overloaded. */
import { setTimeout as sleep } from 'node:timers/promises';
import { expect } from 'vitest';
import { DELAY_MS, OVERLAP_MS } from '../../../src/client/limits.ts';
import { until } from '../../../harness/patience.ts';
import type { Client, Held } from '../driver.ts';
import { EVENTUALLY, scenario, type Scene, stage, untilQueued, WAIT } from '../stage.ts';
import { Tap, type TappedRequest } from '../tap.ts';

/** With one tap, the client is behind a balancer: each connection may lead to another process. */
async function behindTaps({ driver, onTestFinished }: Scene, count = 1): Promise<[Client, ...Tap[]]> {
  const taps = await Promise.all(
    Array.from({ length: count }, () => Tap.start(stage.entry.port, stage.entry.prefix)),
  );
  for (const tap of taps) tap.process = { load: 100, region: 'eu' };
  const client = await driver.client({ urls: taps.map(({ url }) => url) });
  onTestFinished(() => client.close().finally(() => taps.forEach((tap) => tap.stop())));
  return [client, ...taps];
}

/** A client ignores the request during a search, and on a busy machine a near server may seem distant. */
async function askUntil(tap: Tap, isDone: () => boolean): Promise<void> {
  const link = tap.used.at(-1)!;
  const ask = (): boolean => {
    if (!isDone()) Tap.askToMove(link, 90);
    return isDone();
  };
  await until(ask, { ...EVENTUALLY, interval: 500 });
}

scenario(
  'a move keeps locks, positions and watches, even if the new server rejects calls at first',
  async (scene) => {
    const { witness, name } = scene;
    const [client, tap] = await behindTaps(scene);
    const held = await client.acquire(`${name}-held`);
    const first = await witness.acquire(name);
    const wait = client.acquire(name, WAIT);
    await untilQueued(name, 1);
    const later = witness.acquire(name, WAIT);
    await untilQueued(name, 2);
    const readUntil = await client.watch(`${name}-watched`);
    await readUntil(({ holders }) => holders.length === 0);

    Object.assign(tap, { process: { load: 89, region: 'eu' }, rejectsCalls: true, rejection: 'overloaded' });
    await askUntil(tap, () => tap.used.length === 2);
    await witness.acquire(`${name}-watched`);
    await readUntil(({ holders }) => holders.length === 1);
    await sleep(1.5 * OVERLAP_MS);
    expect((await witness.get(name)).queueLength).toBe(2);

    tap.rejectsCalls = false;
    await until(() => tap.openLinks === 1, EVENTUALLY);
    await first.release();
    expect(await Promise.race([wait.then(() => 'client'), later.then(() => 'witness')])).toBe('client');
    await (await wait).release();
    await later;
    await held.release();
  },
);

scenario('a client moves to the URL whose server is lighter', async (scene) => {
  const [client, ...taps] = await behindTaps(scene, 3);
  const held = await client.acquire(scene.name);
  const from = taps.find(({ used }) => used.length > 0)!;
  const [heavy, light] = taps.filter((tap) => tap !== from);
  light.process = { load: 0, region: 'eu' };
  await askUntil(from, () => light.used.length > 0);
  await held.release();
  expect(light.requests.map(({ op }) => op)).toContain('release');
  expect(heavy.used).toHaveLength(0);
});

scenario('a client stays if the other server is as heavy, in another region or down', async (scene) => {
  const [client, tap] = await behindTaps(scene);
  await client.get(scene.name);
  for (const other of [
    { process: { load: 90, region: 'eu' } },
    { process: { load: 0, region: 'us' } },
    { isDown: true },
  ]) {
    Object.assign(tap, other);
    const before = tap.handshakes;
    await askUntil(tap, () => tap.handshakes > before + 1);
    await until(() => tap.openLinks === 1, EVENTUALLY);
    await client.get(scene.name);
    expect(tap.used, JSON.stringify(other)).toHaveLength(1);
  }
  expect(scene.driver.stderr).not.toContain(new URL(tap.url).host);
});

scenario('overload makes a client back off, and not change servers', async (scene) => {
  const { name } = scene;
  const [client, tap] = await behindTaps(scene);
  const held = await client.acquire(name);
  const { handshakes } = tap;
  const sent = (op: string): number => tap.requests.filter((request) => request.op === op).length;
  Object.assign(tap, { rejectsCalls: true, rejection: 'overloaded' });
  const startedAt = performance.now();
  const rejected = client.get(name);
  await until(() => sent('get') > 1, EVENTUALLY);
  // Without overload, this call would make the client leave.
  tap.heldOp = 'verify';
  void client.verify(name, 1);
  await sleep(2 * DELAY_MS);
  await held.release();
  expect(tap.handshakes).toBe(handshakes);
  expect(sent('get')).toBeLessThan(12 + (performance.now() - startedAt) / 1_000);
  Object.assign(tap, { rejectsCalls: false, heldOp: undefined });
  await rejected;
});

scenario('a renewal that succeeds on a link that the client has left still counts', async (scene) => {
  const ttlMs = 60_000;
  const [client, tap] = await behindTaps(scene);
  const lock = await client.acquire(scene.name, { ttlMs });
  const renewals = (): number => tap.requests.filter(({ op }) => op === 'renew').length;
  const deliverFirst = tap.delay(({ op }) => op === 'renew');
  const renewing = lock.renew({});
  await until(() => renewals() === 1, EVENTUALLY);
  const sentBy = performance.now();
  await sleep(DELAY_MS);
  tap.delay(({ op }) => op === 'renew');
  tap.process = { load: 0, region: 'eu' };
  for (const links of [2, 3]) await askUntil(tap, () => tap.used.length >= links);
  await sleep(1.25 * OVERLAP_MS);
  deliverFirst();
  await renewing;
  // The time counts from the first copy, because the response may have been on its way since then.
  const leftMsMax = ttlMs - (performance.now() - sentBy);
  expect(await lock.remainingMs()).toBeLessThan(leftMsMax);
  await until(() => tap.openLinks === 1, EVENTUALLY);
});

/** So long that only a move or the scenario causes a renewal. */
const LONG_TTL_MS = 3_600_000;

/**
 * A renewal is sent on two links, and the copy on the old one succeeds. Returns a function that delivers the other.
 * The renewal is automatic, because each new link causes one, unless `renew` makes it.
 */
async function succeedOnOldLink(tap: Tap, held: Held, renew?: () => Promise<void>): Promise<() => void> {
  const delayRenewals = async (cause: () => unknown): Promise<() => void> => {
    const isRenewal = ({ op }: TappedRequest): boolean => op === 'renew' || op === 'session.keepalive';
    const deliver = tap.delay(isRenewal);
    tap.requests.length = 0;
    await cause();
    await until(() => tap.requests.some(isRenewal), EVENTUALLY);
    return deliver;
  };
  const move = (links = tap.used.length): Promise<void> => askUntil(tap, () => tap.used.length > links);
  const deadline = (await held.remainingMs()) + performance.now();
  await sleep(DELAY_MS);
  tap.process = { load: 0, region: 'eu' };
  let renewing: Promise<void> | undefined;
  const deliverOlder = await delayRenewals(renew ? () => void (renewing = renew()) : move);
  const deliverNewer = await delayRenewals(move);
  deliverOlder();
  await renewing;
  await until(
    async () => performance.now() + (await held.remainingMs()) > deadline + DELAY_MS / 2,
    EVENTUALLY,
  );
  return deliverNewer;
}

scenario('a forced release counts on a link that the client has left', async (scene) => {
  const [client, tap] = await behindTaps(scene);
  const lock = await client.acquire(scene.name, { ttlMs: LONG_TTL_MS });
  await succeedOnOldLink(tap, lock);
  await scene.witness.forceRelease(scene.name, { reason: 'stuck' });
  expect(await lock.lost()).toBe('forced');
});

for (const kind of ['an automatic renewal', 'a renewal by hand', 'a keep-alive'])
  scenario(`the newer copy of ${kind} reports a loss after the older one has succeeded`, async (scene) => {
    const [client, tap] = await behindTaps(scene);
    const session = kind === 'a keep-alive' ? await client.session(LONG_TTL_MS) : undefined;
    const lock = await (session?.acquire(scene.name) ?? client.acquire(scene.name, { ttlMs: LONG_TTL_MS }));
    const renew = kind === 'a renewal by hand' ? () => lock.renew() : undefined;
    const deliverNewer = await succeedOnOldLink(tap, session ?? lock, renew);
    // The event `lost` goes to an old link.
    await until(() => tap.openLinks === 1, EVENTUALLY);
    await scene.witness.forceRelease(scene.name, { reason: 'stuck' });
    deliverNewer();
    expect(await lock.lost()).toMatch(/not_held|forced/);
  });

scenario('a renewal by hand that has returned is sent again without its TTL', async (scene) => {
  const { witness, name } = scene;
  const [client, tap] = await behindTaps(scene);
  const lock = await client.acquire(name, { ttlMs: LONG_TTL_MS });
  await succeedOnOldLink(tap, lock, () => lock.renew({ ttlMs: 2 * LONG_TTL_MS }));
  tap.requests.length = 0;
  tap.breakLinks();
  await until(() => tap.requests.some(({ op }) => op === 'renew'), EVENTUALLY);
  await client.get(name);
  expect(tap.requests.filter(({ ttlMs }) => ttlMs)).toEqual([]);
  await witness.forceRelease(name, { reason: 'stuck' });
  expect(await lock.lost()).toBe('forced');
});
