/**
 * An owner is cut off and evicted, and one of its clients asks about a lock that has been released since.
 *
 * A rejection writes nothing, so no commit can fail. The owner reads its term key instead, before it responds.
 *
 * Fails under the mutation "responses without effects are sent without a round trip".
 */
import { expect } from 'vitest';
import { story } from './stage.ts';

story('a deposed owner does not report a holder that has left', async (stage) => {
  const { a, c } = stage;
  const lock = stage.lockOwnedBy(c);
  const [alice, carol] = [stage.client('alice', a), stage.client('carol', c)];

  // 1. C grants the lock to Alice, and then its machine freezes and loses the network. A and B evict it.
  const alicesAcquire = alice.acquire(lock);
  await stage.pass(100);
  expect(alicesAcquire.outcome).toBe('granted');
  c.pause(c.process);
  stage.cutOff(c);
  await stage.pass(2_000);
  expect(stage.wasEvicted(c)).toBe(true);

  // 2. Alice releases the lock at the successor.
  const alicesRelease = alice.release(lock);
  await stage.pass(100);
  expect(alicesRelease.outcome).toBe('released');

  // 3. C wakes up within its lease. In its memory Alice still has the lock, but it can't confirm that.
  c.resume(c.process);
  const carolsAcquire = carol.acquire(lock);
  await stage.pass(500);
  expect(carolsAcquire.outcome).toBe('pending');

  // 4. Once C reaches the shard, it learns that its term is over. Carol's retry goes to the successor.
  stage.cluster.heal();
  await stage.pass(6_000);
  expect(carolsAcquire.outcome).not.toBe('lock_held');
  const carolsRetry = carol.acquire(lock);
  await stage.pass(500);
  expect(carolsRetry.outcome).toBe('granted');
});
