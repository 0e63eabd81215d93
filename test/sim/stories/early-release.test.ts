/**
 * An owner freezes between the two responses to an early release, and is deposed.
 *
 * The caller has gone on, but the shard still has its claim. Only the final response tells the client that it must
 * retry, and until then the lock is freed late, never early.
 *
 * Fails under the mutation "an early release is confirmed before its commit".
 */
import { expect } from 'vitest';
import { story } from './stage.ts';
import { StuckCommits } from './stuck-commits.ts';

story('an early release outlasts the loss of its owner', async (stage) => {
  const { a, b, c } = stage;
  const lock = stage.lockOwnedBy(c);
  const [alice, bob] = [stage.client('alice', a), stage.client('bob', b)];

  // 1. Alice takes the lock, and releases it through A. C tells her so at once, but its commit gets nowhere.
  alice.acquire(lock);
  await stage.pass(100);
  const commits = new StuckCommits(c);
  const alicesRelease = alice.release(lock, { isEarly: true });
  await stage.pass(50);
  expect(alicesRelease.outcome).toBe('released early');

  // 2. C freezes, and is evicted. A gives up on it, and tells Alice's client that nothing is certain.
  c.pause(c.process);
  await stage.pass(3_000);
  expect(stage.wasEvicted(c)).toBe(true);
  expect(alicesRelease.outcome).toBe('outcome_unknown');

  // 3. The successor knows only the grant, so Bob finds the lock held, and waits.
  const bobsWait = bob.acquire(lock, { waitMs: 10_000 });
  await stage.pass(100);
  expect(bobsWait.outcome).toBe('queued');

  // 4. Alice's client retries in the background, and Bob gets the lock.
  const alicesRetry = alice.release(lock);
  await stage.pass(100);
  expect([alicesRetry.outcome, bobsWait.outcome]).toEqual(['released', 'granted']);

  // 5. C wakes up, and its commit arrives at last. The shard rejects it, so it can't touch Bob's claim.
  c.resume(c.process);
  commits.letNewOnesPass();
  commits.deliverOldest();
  await stage.pass(500);
  expect(stage.journal.at(-1)).toBe('promoted');
});
