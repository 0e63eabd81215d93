/** What each client offers, on a network that works. */
import { expect } from 'vitest';
import { pause } from '../../../harness/servers/holdfast.ts';
import { expectEndsFirst, scenario, untilFree, untilQueued, WAIT } from '../stage.ts';

scenario('a lock is acquired, read, verified and released', async ({ client, witness, name }) => {
  const metadata = { job: '<é😀>', tries: [1, null] };
  const lock = await client.acquire(name, { owner: 'me', metadata });
  const { fencingToken } = lock;
  expect(await client.get(name)).toMatchObject({ name, holders: [{ owner: 'me', fencingToken }] });
  expect((await witness.get(name)).holders[0].metadata).toEqual(metadata);
  expect(await client.verify(name, fencingToken)).toBe(true);
  await expectEndsFirst(lock, name);
  await lock.release();
  expect(await lock.remainingMs()).toBe(0);
  expect(await client.verify(name, fencingToken)).toBe(false);
});

scenario('a lock that is held names its holder and a time to retry', async ({ client, witness, name }) => {
  await witness.acquire(name, { owner: 'other' });
  const error = await client.acquire(name).catch((reason) => reason);
  expect(error).toMatchObject({ code: 'lock_held', owner: 'other', queueLength: 0 });
  expect(error.retryAfterMs).toBeGreaterThan(0);
  expect(await client.tryAcquire(name)).toBeNull();
  const waiting = client.acquire(name, { waitMs: 200 });
  await expect(waiting).rejects.toMatchObject({ code: 'wait_timeout', owner: 'other' });
  await expect(client.acquire(name, { limit: 2 })).rejects.toMatchObject({ code: 'mode_conflict' });
});

scenario("a conflict of a semaphore's limits names both", async ({ client, witness, name }) => {
  await witness.semaphore(name, 3).acquire();
  await expect(client.acquire(name, { limit: 5 })).rejects.toThrow(/limit 3, but this request has limit 5/);
});

scenario('a lock outlives its TTL, also after a wait that was longer', async ({ client, witness, name }) => {
  const first = await witness.acquire(name);
  const waiting = client.acquire(name, { ...WAIT, ttlMs: 3_000 });
  await untilQueued(name, 1);
  // It goes first if the client takes its own grant for expired.
  const next = witness.elect(name).then((lock) => lock.release().then(() => lock.fencingToken));
  await pause(3_100);
  await first.release();
  const lock = await waiting;
  await pause(3_100);
  await lock.release();
  expect(await next).toBeGreaterThan(lock.fencingToken);
});

scenario('shared holders keep an exclusive one out', async ({ client, name }) => {
  const readers = await Promise.all([1, 2].map(() => client.acquire(name, { shared: true })));
  const writer = client.acquire(name, WAIT);
  await untilQueued(name, 1);
  await Promise.all(readers.map((reader) => reader.release()));
  await writer;
});

scenario('a semaphore admits as many as its limit', async ({ client, name }) => {
  const tries = await Promise.all([1, 2, 3].map(() => client.tryAcquire(name, { limit: 2 })));
  expect(tries.filter(Boolean)).toHaveLength(2);
});

scenario('a semaphore counts permits', async ({ client, name }) => {
  await client.acquire(name, { limit: 3, permits: 2 });
  expect(await client.tryAcquire(name, { limit: 3, permits: 2 })).toBeNull();
  expect(await client.tryAcquire(name, { limit: 3, permits: 1 })).not.toBeNull();
});

scenario('several locks are held together, or none', async ({ client, witness, name }) => {
  const [a, b] = [`${name}/a`, `${name}/b`];
  const other = await witness.acquire(b);
  await expect(client.acquireAll([b, a])).rejects.toMatchObject({ code: 'lock_held' });
  expect((await witness.get(a)).held).toBe(false);
  const waiting = client.acquireAll([b, a], WAIT);
  await untilQueued(b, 1);
  await other.release();
  const group = await waiting;
  expect(await client.verify(b, group.fencingTokens[0])).toBe(true);
  await witness.forceRelease(a, { reason: 'test' });
  expect(await group.lost()).toBe('forced');
  await expect(group.release()).rejects.toMatchObject({ code: 'lock_lost' });
  await untilFree(b);
});

scenario('the next candidate leads when the leader resigns', async ({ client, name }) => {
  const leader = await client.elect(name);
  const candidate = client.elect(name);
  await untilQueued(name, 1);
  await leader.release();
  expect((await candidate).fencingToken).toBeGreaterThan(leader.fencingToken);
});

scenario('watches report changes, also after a reconnect', async ({ client, relay, witness, name }) => {
  const watches = await Promise.all([client.watch(name), client.watch(name)]);
  const allSee = (count: number) =>
    Promise.all(watches.map((readUntil) => readUntil(({ holders }) => holders.length === count)));
  await allSee(0);
  const lock = await witness.acquire(name);
  await allSee(1);
  relay.reset();
  await lock.release();
  await allSee(0);
});

scenario('a downgrade admits readers, but no writer', async ({ client, witness, name }) => {
  const lock = await client.acquire(name);
  const reader = client.acquire(name, { ...WAIT, shared: true });
  await untilQueued(name, 1);
  await lock.downgrade();
  await (await reader).release();
  expect(await witness.tryAcquire(name)).toBeNull();
  await lock.release();
  await expect(lock.downgrade()).rejects.toMatchObject({ code: 'lock_lost' });
  const permit = await client.acquire(name, { limit: 2 });
  await expect(permit.downgrade()).rejects.toMatchObject({ code: 'mode_conflict' });
});

scenario('a list has the matching locks of all pages', async ({ client, witness, name }) => {
  const [prefix, owner] = [`${name}/é &+#%/`, 'a&b=c+d é'];
  const names = [1, 2, 3, 4, 5].map((i) => `${prefix}${i}`);
  await witness.acquireAll([name, ...names.slice(1)]);
  const { fencingToken } = await witness.acquire(names[0], { owner });
  expect((await client.list({ prefix, limit: 2 })).map((state) => state.name).sort()).toEqual(names);
  expect(await client.list({ prefix, owner })).toMatchObject([{ holders: [{ owner, fencingToken }] }]);
  await expect(client.list({ limit: 1_001 })).rejects.toMatchObject({ code: 'bad_request' });
});

scenario('a forced release ends one claim or all', async ({ client, witness, name }) => {
  const [odd, reason] = [`${name}/../é ?#%2F+`, 'stuck & gone #1'];
  const [{ fencingToken }] = await Promise.all([1, 2, 3].map(() => witness.acquire(odd, { mode: 'shared' })));
  await expect(client.forceRelease(odd, '')).rejects.toMatchObject({ code: 'bad_request' });
  await expect(client.forceRelease('..', reason)).rejects.toMatchObject({ code: 'bad_request' });
  await expect(client.forceRelease('a\nb', reason)).rejects.toThrow(/control/);
  expect(await client.forceRelease(odd, reason, fencingToken)).toBe(1);
  await expect(client.forceRelease(odd, reason, fencingToken)).rejects.toMatchObject({ code: 'not_held' });
  expect(await client.forceRelease(odd, reason)).toBe(2);
  expect(await client.forceRelease(odd, reason)).toBe(0);
});

scenario('odd names reach the server unchanged', async ({ client, witness, name }) => {
  const odd = ['a/b?c#d%2F', ' "\\\'<&> ', 'é', 'e\u0301', '😀\u2028', '{tag}/x', '../..', '\ufffd'];
  const names = [...odd.map((end) => `${name}${end}`), name.padEnd(512, '<')];
  const { fencingTokens } = await client.acquireAll(names, { owner: odd.join('') });
  for (const [i, one] of names.entries()) {
    const expected = { name: one, holders: [{ fencingToken: fencingTokens[i], owner: odd.join('') }] };
    expect(await witness.get(one)).toMatchObject(expected);
    expect(await client.get(one)).toMatchObject(expected);
  }
});

scenario('a name and an owner keep a leading byte-order mark', async ({ client, witness, name }) => {
  const [marked, owner] = [`\ufeff${name}`, '\ufeffimport'];
  const readUntil = await client.watch(marked);
  const { fencingToken } = await client.acquire(marked, { owner });
  const expected = { name: marked, holders: [{ fencingToken, owner }] };
  expect(await witness.get(marked)).toMatchObject(expected);
  expect(await client.get(marked)).toMatchObject(expected);
  expect(await client.list({ prefix: marked, owner })).toMatchObject([expected]);
  await readUntil(({ holders }) => holders[0]?.owner === owner);
  expect(await client.forceRelease(marked, 'test')).toBe(1);
});

scenario('an invalid name fails alone, even in a wait', async ({ client, name }) => {
  const invalid = ['', '.', '..', 'a\nb', 'a\0', 'x'.repeat(513), 'é'.repeat(257)];
  const failing = invalid.map((one) => client.acquire(one, WAIT));
  await client.acquire(name);
  for (const call of failing) await expect(call).rejects.toMatchObject({ code: 'bad_request' });
  const readUntil = await client.watch('..');
  await expect(readUntil(() => true)).rejects.toMatchObject({ code: 'bad_request' });
});

scenario('fencing tokens of 16 digits stay exact in every call', async ({ client, witness, name }) => {
  const lock = await client.acquire(name);
  const [{ fencingToken }] = (await witness.get(name)).holders;
  expect(String(fencingToken)).toHaveLength(16);
  const handle = await lock.detach();
  const states = [
    await client.get(name),
    (await client.list({ prefix: name })).find((one) => one.name === name)!,
  ];
  for (const one of [lock, handle, await client.adopt(handle), ...states.map(({ holders }) => holders[0])]) {
    expect(one.fencingToken).toBe(fencingToken);
  }
  await (
    await client.watch(name)
  )(({ holders }) => holders[0].fencingToken === fencingToken);
  for (const offset of [-1, 0, 1])
    expect(await client.verify(name, fencingToken + offset)).toBe(offset === 0);
  expect(await client.forceRelease(name, 'test', fencingToken)).toBe(1);
});

scenario('a release ends its own claim, however often it is called', async ({ client, witness, name }) => {
  const acquire = () => client.acquire(name, { limit: 3 });
  const [first, second, third] = [await acquire(), await acquire(), await acquire()];
  await second.release();
  await second.release();
  const { holders } = await witness.get(name);
  expect(holders.map(({ fencingToken }) => fencingToken).toSorted()).toEqual([
    first.fencingToken,
    third.fencingToken,
  ]);
});
