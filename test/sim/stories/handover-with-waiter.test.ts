/**
 * A process stops while clients wait for one of its locks.
 *
 * A wait has two halves. Its position in the queue is stored, and moves with the slot. Its open request stays
 * with the process that has the client's connection, which sends it again (src/api/multi-step/waits-and-watches.ts).
 *
 * Fails under the mutation "a wait whose owner is lost is not sent again".
 */
import { expect } from 'vitest';
import { story } from './stage.ts';

story('waiters keep their positions through a handover, and notice nothing', async (stage) => {
  const { a, b, c } = stage;
  const lock = stage.lockOwnedBy(c);
  const [alice, bob, carol] = [stage.client('alice', a), stage.client('bob', b), stage.client('carol', a)];

  // 1. Alice takes a lock that C owns. Her process, A, forwards the request.
  const alicesAcquire = alice.acquire(lock);
  await stage.pass(100);
  expect(alicesAcquire.outcome).toBe('granted');

  // 2. Bob joins the queue, and then Carol. Joining is an effect, so the shard knows their order.
  const bobsWait = bob.acquire(lock, { waitMs: 20_000 });
  await stage.pass(100);
  const carolsWait = carol.acquire(lock, { waitMs: 20_000 });
  await stage.pass(100);
  expect([bobsWait.outcome, carolsWait.outcome]).toEqual(['queued', 'queued']);
  const beforeHandover = ['granted to alice', 'bob queued', 'carol queued'];
  expect(stage.journal).toEqual(beforeHandover);

  // 3. C gets SIGTERM. It stops deciding ops on the slot. One commit then writes a checkpoint with the holder
  //    and the queue, and names the next owner, which takes the slot. Nobody has to be evicted.
  stage.cluster.stop(c.machine, () => {});
  await stage.pass(4_000);
  expect(c.state).toBe('gone');
  expect([a.id, b.id]).toContain(stage.ownerOf(lock));
  expect(stage.wasEvicted(c)).toBe(false);

  // 4. C has responded to the two forwarded waits with `moving`. A and B don't pass that on, but send the waits
  //    to the new owner. It recognizes their tokens in the queue, so nobody joins a second time, and it doesn't
  //    matter whose request comes first.
  expect([bobsWait.outcome, carolsWait.outcome]).toEqual(['queued', 'queued']);
  expect(stage.journal).toEqual(beforeHandover);

  // 5. Alice releases. The new owner promotes the head of the queue, and responds to Bob's original request.
  //    His fencing token is higher than hers, because the slot's counter has moved with the slot.
  const alicesRelease = alice.release(lock);
  await stage.pass(100);
  expect(alicesRelease.outcome).toBe('released');
  expect([bobsWait.outcome, carolsWait.outcome]).toEqual(['granted', 'queued']);
  expect(bobsWait.fencingToken).toBeGreaterThan(alicesAcquire.fencingToken);
  expect(stage.journal).toEqual([...beforeHandover, 'ended: released', 'promoted']);

  // 6. Carol is next.
  bob.release(lock);
  await stage.pass(100);
  expect(carolsWait.outcome).toBe('granted');
});
