/** How long a lock is held: changes of its TTL, the longest and shortest hold, and repeated elections. */
import { expect } from 'vitest';
import { pause } from '../../../harness/servers/holdfast.ts';
import { until } from '../../../harness/patience.ts';
import { EVENTUALLY, expectEndsFirst, scenario, stage, tapped, untilFree, untilQueued } from '../stage.ts';

const HOUR_MS = 3_600_000;

const holderOf = async (name: string) => (await stage.witness.get(name)).holders[0];

scenario('a lock renews itself until its longest hold, and then expires', async ({ client, name }) => {
  await expect(client.acquire(name, { maxHoldMs: -1 })).rejects.toMatchObject({ code: 'bad_request' });
  const askedAt = performance.now();
  const lock = await client.acquire(name, { ttlMs: 3_000, maxHoldMs: 2_500 });
  expect(await lock.lost()).toBe('expired');
  expect(performance.now() - askedAt).toBeGreaterThan(3_500);
  await untilFree(name);
});

scenario('a longest hold of 0 leaves renewals to the holder', async ({ client, relay, witness, name }) => {
  const once = { ttlMs: 3_000, maxHoldMs: 0 };
  const lock = await client.acquire(name, once);
  await lock.renew({ ttlMs: HOUR_MS });
  const group = await client.acquireAll([`${name}/a`, `${name}/b`], once);
  const handle = (await witness.acquire(`${name}/c`)).detach();
  const adopted = await client.adopt({ ...handle, ttlMs: 3_000 }, { maxHoldMs: 0 });
  expect([await group.lost(), await adopted.lost()]).toEqual(['expired', 'expired']);
  relay.reset();
  await client.get(name);
  await pause(300);
  expect((await holderOf(name)).expiresInMs).toBeLessThan(HOUR_MS - 2_500);
  await lock.release();
});

scenario("a holder changes its lock's TTL and metadata", async ({ client, name }) => {
  const lock = await client.acquire(name, { metadata: { step: 1 } });
  await lock.renew({ ttlMs: 3_000 });
  await pause(3_200);
  expect(await lock.remainingMs()).toBeLessThan(3_000);
  expect(await holderOf(name)).toMatchObject({ fencingToken: lock.fencingToken, metadata: { step: 1 } });
  await Promise.all([lock.renew({ ttlMs: HOUR_MS }), lock.renew({ metadata: { step: 2 } })]);
  await lock.renew();
  expect((await holderOf(name)).metadata).toEqual({ step: 2 });
  expect(await lock.remainingMs()).toBeGreaterThan(HOUR_MS / 2);
  await expectEndsFirst(lock, name);
  expect(await lock.detach()).toMatchObject({ ttlMs: HOUR_MS });
});

scenario(
  'a block whose lock was lost fails, and says that it has returned',
  async ({ client, witness, name }) => {
    await (await client.acquire(name)).leaveBlock();
    for (const hold of [() => client.acquire(name), () => client.acquireAll([name, `${name}/other`])]) {
      const held = await hold();
      await witness.forceRelease(name, { reason: 'test' });
      await held.lost();
      await expect(held.leaveBlock()).rejects.toMatchObject({
        code: 'lock_lost',
        reason: 'forced',
        workReturned: true,
      });
    }
    await untilFree(`${name}/other`);
  },
  false,
  ['TypeScript', 'Python', 'Python with asyncio', 'Java'],
);

scenario(
  'after its connections were dropped, a client lists and renews on new ones',
  async ({ client, relay, name }) => {
    const lock = await client.acquire(name);
    const list = () => client.list({ prefix: name });
    await Promise.all([list(), list(), list()]);
    relay.forget();
    const [listed] = await Promise.all([list(), lock.renew()]);
    expect(listed).toHaveLength(1);
  },
);

scenario('a kept lock outlasts its release and its client', async ({ client, name }) => {
  const lock = await client.acquire(name);
  const group = await client.acquireAll([`${name}/a`, `${name}/b`]);
  await (await client.acquire(`${name}/short`)).release({ keepMs: 1_000 });
  for (const held of [lock, group]) {
    await held.release({ keepMs: HOUR_MS });
    expect(await held.remainingMs()).toBe(0);
    await held.release();
  }
  await untilFree(`${name}/short`);
  await client.close();
  for (const kept of [name, `${name}/a`, `${name}/b`]) {
    expect((await holderOf(kept)).expiresInMs).toBeGreaterThan(HOUR_MS / 2);
  }
});

scenario('renewing and keeping fail with a reason', async ({ client, witness, name }) => {
  const lock = await client.acquire(name);
  await expect(lock.renew({ ttlMs: 999 })).rejects.toMatchObject({ code: 'bad_request' });
  await expect(lock.release({ keepMs: 999 })).rejects.toMatchObject({ code: 'bad_request' });
  const bound = await (await client.session()).acquire(`${name}/bound`);
  await expect(bound.renew({ metadata: { step: 2 } })).rejects.toMatchObject({ code: 'session_bound' });
  await expect(bound.release({ keepMs: HOUR_MS })).rejects.toMatchObject({ code: 'session_bound' });
  for (const held of [lock, bound]) expect(await held.remainingMs()).toBeGreaterThan(1_000);
  await witness.forceRelease(name, { reason: 'test' });
  await expect(lock.renew()).rejects.toMatchObject({ code: 'lock_lost' });
  await expect(lock.release({ keepMs: HOUR_MS })).rejects.toMatchObject({ code: 'lock_lost' });
});

scenario('a leader that was cut off campaigns again', async ({ client, relay, witness, name }) => {
  const campaign = await client.campaign(name, { ttlMs: 3_000 });
  const first = await campaign.nextLeadership();
  relay.isCut = true;
  expect(await first.lost()).toBe('expired');
  const next = campaign.nextLeadership();
  const rival = await witness.elect(name);
  relay.isCut = false;
  await untilQueued(name, 1);
  await rival.release();
  expect((await next).fencingToken).toBeGreaterThan(rival.fencingToken);
  await campaign.resign();
  expect(await witness.get(name)).toMatchObject({ held: false, queueLength: 0 });
});

// A restart gives every claim a new TTL, so a claim that is not released would block its own holder.
for (const [title, isLost, isInSession] of [
  ['a lost lock', true, false],
  ['a lost lock of a session', true, true],
  ['a lock whose release has failed', false, false],
] as const) {
  scenario(`${title} is released after an outage that outlasts its TTL and the timeout`, async (scene) => {
    const { tap, client } = await tapped(scene, 3_000);
    const lock = await (isInSession
      ? (await client.session(3_000)).acquire(scene.name)
      : client.acquire(scene.name, { ttlMs: 3_000 }));
    tap.goDown();
    if (isLost) await lock.lost();
    await expect(lock.release()).rejects.toThrow();
    await pause(4_000);
    tap.isDown = false;
    await until(() => tap.requests.some(({ op }) => op === 'release'), EVENTUALLY);
  });
}

scenario('a campaign outlasts a forced release, but not its client', async ({ client, witness, name }) => {
  const campaign = await client.campaign(name);
  const first = await campaign.nextLeadership();
  await witness.forceRelease(name, { reason: 'test' });
  expect(await first.lost()).toBe('forced');
  const second = await campaign.nextLeadership();
  await client.close();
  expect(await second.lost()).toBe('closed');
  await expect(campaign.nextLeadership()).rejects.toMatchObject({ code: 'closed' });
});
