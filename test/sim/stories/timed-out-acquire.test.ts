/**
 * An acquire times out, and its release overtakes it.
 *
 * A client that gives up on an acquire can't know whether it has the lock, so it releases its token. If that
 * release finds nothing, the acquire may still be on its way. So the owner remembers the token
 * (src/lock/claim-ops.ts).
 *
 * Fails under the mutation "a release that overtakes its acquire leaves no trace".
 */
import { expect } from 'vitest';
import { story } from './stage.ts';

story('an acquire that arrives after its release takes no lock', async (stage) => {
  const { a, b, c } = stage;
  const lock = stage.lockOwnedBy(c);
  const [alice, bob] = [stage.client('alice', a), stage.client('bob', b)];

  // 1. Alice sends an acquire to A, with a lock token that she has chosen. A proxy holds it up for 6 s.
  const alicesAcquire = alice.acquire(lock, { inTransitMs: 6_000 });
  await stage.pass(3_000);
  expect(alicesAcquire.outcome).toBe('pending');
  expect(stage.journal).toEqual([]);

  // 2. After 3 s she gives up. For all she knows, only the response was lost, and she has a lock that she will
  //    never use. So she releases her token, through another process.
  alice.moveTo(b);
  const alicesRelease = alice.release(lock);
  await stage.pass(100);
  expect(alicesRelease.outcome).toBe('not_held');

  // 3. C has found no claim to end, and yet it has committed something before it responded. The journal
  //    records the token as a waiter that leaves at once, which makes it an ended token.
  const trace = ['a token queued', 'withdrawn: released'];
  expect(stage.journal).toEqual(trace);

  // 4. That commit matters, because now C crashes. Its successor rebuilds the slot from the shard.
  stage.cluster.kill(c.machine);
  await stage.pass(2_500);
  expect([a.id, b.id]).toContain(stage.ownerOf(lock));
  expect(alicesAcquire.outcome).toBe('pending');

  // 5. The acquire arrives at last. The lock is free, but the token has ended, so it is rejected. A grant
  //    would block the lock for its whole TTL, because nobody is left to release it.
  await stage.pass(1_000);
  expect(alicesAcquire.outcome).toBe('not_held');
  expect(stage.journal).toEqual(trace);

  // 6. Only that token is affected. Bob gets the lock at once.
  const bobsAcquire = bob.acquire(lock);
  await stage.pass(100);
  expect(bobsAcquire.outcome).toBe('granted');
  expect(stage.journal).toEqual([...trace, 'granted to bob']);
});
