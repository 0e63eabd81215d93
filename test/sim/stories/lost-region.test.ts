/**
 * The home region of a place is cut off from the world, and comes back.
 *
 * A, B and C run in the regions r0, r1 and r2, and the shard has a member in each. The first region with a
 * running process serves all slots (docs/operating/regions.md).
 *
 * Fails under the mutation "the leader stays in another region".
 */
import { expect } from 'vitest';
import { type Stage, story } from './stage.ts';

story('the next region serves the locks of a lost one, until that is back', play, { hasRegions: true });

async function play(stage: Stage): Promise<void> {
  const { a, b, c, shard } = stage;
  const lock = stage.lockOwnedBy(a);
  const [alice, bob, carol] = [stage.client('alice', a), stage.client('bob', b), stage.client('carol', c)];

  // 1. Bob, in r1, takes the lock. B forwards his request to A, whose commit reaches a majority of the regions.
  const bobsAcquire = bob.acquire(lock);
  await stage.pass(100);
  expect(bobsAcquire.outcome).toBe('granted');

  // 2. Nothing passes between r0 and the others any more. The shard's members in r1 and r2 are still a
  //    majority, and happen to elect the one in r2 as their leader.
  stage.cutOff(a);
  shard.leaderRegion = 'r2';

  // 3. A still runs, and Alice can reach it. It decides her acquire of a free lock, but can't commit.
  const alicesAcquire = alice.acquire('another lock');

  // 4. Within a region, A would be evicted after 1.4 s. Links between regions often pause for longer than
  //    that, so the others wait.
  await stage.pass(2_500);
  expect(stage.ownerOf(lock)).toBe(a.id);

  // 5. After about the time of its lease, A's term ends. B is in the next region, and takes all slots. It moves
  //    the shard's leader there too, because every commit goes through the leader.
  await stage.pass(9_500);
  expect(stage.ownerOf(lock)).toBe(b.id);
  expect(shard.leaderRegion).toBe('r1');

  // 6. Alice has had no grant, so the two sides of the cut have not both handed out locks.
  expect(alicesAcquire.outcome).toBe('outcome_unknown');
  expect(stage.journal).toEqual(['granted to bob']);

  // 7. Bob has lost nothing: his lock was in the shard, and B has restarted its TTL. Carol can't have it.
  const [bobsRenewal, carolsAcquire] = [bob.renew(lock), carol.acquire(lock)];
  await stage.pass(100);
  expect(bobsRenewal).toEqual({ outcome: 'ok', fencingToken: bobsAcquire.fencingToken });
  expect(carolsAcquire.outcome).toBe('lock_held');

  // 8. The links return. Commits of A that the network still held arrive now, and fail, because their term is
  //    over. A region that has just failed may fail again, so B keeps the slots for now.
  stage.cluster.heal();
  bob.release(lock);
  await stage.pass(30_000);
  expect(stage.ownerOf(lock)).toBe(b.id);
  expect(stage.journal).toEqual(['granted to bob', 'ended: released']);

  // 9. After a minute without trouble, B hands the slots back, and the leader follows. Fencing tokens have
  //    kept rising through both changes of owner.
  await stage.pass(60_000);
  expect([stage.ownerOf(lock), shard.leaderRegion]).toEqual([a.id, 'r0']);
  const carolsRetry = carol.acquire(lock);
  await stage.pass(100);
  expect(carolsRetry.outcome).toBe('granted');
  expect(carolsRetry.fencingToken).toBeGreaterThan(bobsAcquire.fencingToken);
}
