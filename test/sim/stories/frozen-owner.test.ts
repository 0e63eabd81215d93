/**
 * An owner freezes in the middle of a grant, is evicted, and wakes up.
 *
 * Its peers don't wait for its lease to expire (docs/internals/failure-detection.md). That is safe, because its
 * commits need its term key, which the eviction deletes.
 *
 * Fails under the mutation "a silent process is never suspected".
 */
import { expect } from 'vitest';
import { story } from './stage.ts';
import { StuckCommits } from './stuck-commits.ts';

story('a frozen owner is evicted, and grants nothing when it wakes up', async (stage) => {
  const { a, c } = stage;
  const lock = stage.lockOwnedBy(c);
  const [alice, carol] = [stage.client('alice', a), stage.client('carol', c)];

  // 1. Carol asks C for the lock. C grants it in memory, and its machine freezes just before the commit leaves.
  const commits = new StuckCommits(c);
  const carolsAcquire = carol.acquire(lock);
  await stage.pass(10);
  c.pause(c.process);
  expect(commits.count).toBe(1);

  // 2. For a second, this could be an ordinary pause, so nobody acts.
  await stage.pass(700);
  expect(stage.ownerOf(lock)).toBe(c.id);

  // 3. Then A and B vote against C. It has 0.4 s to rebut the votes with a commit, and doesn't. So they delete
  //    its term key, long before its lease of 4 s ends, and one of them takes its slots.
  await stage.pass(1_300);
  expect(stage.wasEvicted(c)).toBe(true);
  expect([a.id, stage.b.id]).toContain(stage.ownerOf(lock));

  // 4. The successor knows only what the shard has, and there the lock is free. So Alice gets it.
  const alicesAcquire = alice.acquire(lock);
  await stage.pass(100);
  expect(alicesAcquire.outcome).toBe('granted');

  // 5. C wakes up. In its memory it still owns the slot, and Carol has the lock. Its commit finally reaches
  //    the shard, which rejects it because the term key is gone.
  c.resume(c.process);
  commits.letNewOnesPass();
  commits.deliverOldest();
  await stage.pass(500);
  expect(stage.journal).toEqual(['granted to alice']);

  // 6. C's call had timed out, so it can't tell whether the commit arrived before the eviction. It says so,
  //    and never "granted".
  expect(carolsAcquire.outcome).toBe('outcome_unknown');

  // 7. Carol retries with the same token, as a real client would. C has dropped its slots, and forwards the
  //    request to the new owner.
  const carolsRetry = carol.acquire(lock);
  await stage.pass(500);
  expect(carolsRetry.outcome).toBe('lock_held');

  // 8. C has begun a new term, and after a few seconds the slot is handed back to it, with Alice's lock.
  await stage.pass(6_000);
  expect(stage.ownerOf(lock)).toBe(c.id);
  const alicesRenewal = alice.renew(lock);
  await stage.pass(100);
  expect(alicesRenewal).toEqual({ outcome: 'ok', fencingToken: alicesAcquire.fencingToken });
});
