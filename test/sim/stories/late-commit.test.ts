/**
 * A commit arrives after the worker has stopped waiting for it.
 *
 * A timeout doesn't say whether a commit has failed. So the worker must not tell the client anything until it
 * has found out (src/worker/term/term.ts).
 *
 * Fails under the mutation "a commit that timed out is assumed to have failed".
 */
import { expect } from 'vitest';
import { story } from './stage.ts';
import { StuckCommits } from './stuck-commits.ts';

story('a commit that arrives late counts once, and its client learns of it', async (stage) => {
  const { a, b } = stage;
  const lock = stage.lockOwnedBy(a);
  const [alice, bob] = [stage.client('alice', a), stage.client('bob', b)];

  // 1. Alice asks for the lock. A grants it in memory, but its commit gets stuck on the way to the shard.
  //    A response needs a commit, so Alice hears nothing.
  const commits = new StuckCommits(a);
  const alicesAcquire = alice.acquire(lock);
  await stage.pass(1_000);
  expect(commits.count).toBe(1);
  expect(alicesAcquire.outcome).toBe('pending');
  expect(stage.journal).toEqual([]);

  // 2. Bob asks too. A can't even say "held", because Alice's grant may never become real.
  const bobsAcquire = bob.acquire(lock);
  await stage.pass(100);
  expect(bobsAcquire.outcome).toBe('pending');

  // 3. After 1.5 s the commit times out. An error would tell Alice that she has no lock, but the commit can
  //    still arrive. So A sends it once more. That is safe: both copies require the same revision of A's term
  //    key, and the first to arrive changes that revision. The second copy gets stuck as well.
  await stage.pass(450);
  expect(alicesAcquire.outcome).toBe('pending');
  expect(commits.count).toBe(2);

  // 4. The first copy arrives, and the shard applies it. Alice now has the lock, but nobody knows: A is no
  //    longer waiting for this response.
  commits.letNewOnesPass();
  commits.deliverOldest();
  await stage.pass(20);
  expect(stage.journal).toEqual(['granted to alice']);
  expect(alicesAcquire.outcome).toBe('pending');

  // 5. The second copy arrives, and fails because the revision has changed. Either A's term has ended, or
  //    the first copy has arrived. The term key holds the number of the last entry, which tells A that it
  //    was the first copy. Both clients get their responses.
  commits.deliverOldest();
  await stage.pass(50);
  expect(alicesAcquire.outcome).toBe('granted');
  expect(bobsAcquire.outcome).toBe('lock_held');

  // 6. The grant is in the journal once, and A has kept its slots.
  expect(stage.journal).toEqual(['granted to alice']);
  expect(stage.ownerOf(lock)).toBe(a.id);
});
