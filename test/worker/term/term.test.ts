/** Commits whose reply is lost. Seeds almost never reach these cases, so they are built step by step. */
import { expect, it, vi } from 'vitest';
import { Term } from '../../../src/worker/term/term.ts';
import { COMMIT_HEADROOM, ShardError } from '../../../src/storage/store.ts';
import { CALM, ModelConnection } from '../../sim/world/model-connection.ts';
import { ModelStore } from '../../sim/world/model-store.ts';
import { Random } from '../../../harness/random.ts';
import { Domain, Scheduler } from '../../sim/world/scheduler.ts';
import { SimClock } from '../../sim/world/sim-clock.ts';

/** A term whose first commit was applied, and whose reply was lost. */
async function withLostReply() {
  const scheduler = new Scheduler(new Random(1));
  const store = new ModelStore(scheduler, new Random(2), 's0');
  const domain = new Domain('worker');
  const clock = new SimClock(scheduler, new Random(3), 1).for(domain);
  const connection = new ModelConnection(scheduler, new Random(4), store, 'worker', { domain, clock }, CALM);
  /** The result of the call, or undefined if it has not ended within `ms`. */
  const play = async (call: Promise<unknown>, ms: number): Promise<unknown> => {
    let end: unknown;
    const ended = (how: unknown) => (end = how);
    call.then(ended, ended);
    await scheduler.run(scheduler.now + ms);
    return end;
  };
  const observer = {
    doubt: vi.fn(),
    resolved: () => undefined,
    older: () => undefined,
    resigned: vi.fn(),
  };
  const keeper = { keep: () => undefined, drop: () => undefined };
  const process = { id: 'p', address: 'p:1', version: 'sim' };
  const txn = vi.spyOn(connection, 'txn');
  const begun = Term.begin(connection, clock, observer, keeper, {
    process,
    worker: 0,
    id: '00000000000000aa',
  });
  const term = (await play(begun, 100)) as Term;
  const entry = {
    buffer: new Uint8Array(COMMIT_HEADROOM + 1),
    at: COMMIT_HEADROOM,
    end: COMMIT_HEADROOM + 1,
    changes: [],
  };

  connection.deaf = true;
  const sentAt = clock.now();
  const commit = term.commit(entry);
  expect(await play(commit, 100)).toBeUndefined();
  connection.deaf = false;
  const [[beginning]] = txn.mock.calls;
  return { store, connection, observer, beginning, term, entry, commit, sentAt, play };
}

it('measures times from the first attempt when a commit was sent twice', async () => {
  const { term, commit, sentAt, play } = await withLostReply();
  expect(await play(commit, 3_000)).toBe('committed');
  expect(term.sentAt).toBe(sentAt);
});

// Seeds 5243 and 5918: the key came back with seq 0, and the shard was halted as an older copy.
it('stays evicted when a late copy of its first transaction arrives while its lease lives', async () => {
  const { connection, beginning, term, play } = await withLostReply();
  await play(connection.txn({ compares: [], changes: [{ delete: term.key }] }), 100);
  expect(await play(connection.txn(beginning), 100)).toMatchObject({ succeeded: false });
});

// The revision of its key is 0 then. The term must not take that for the revision of its last write.
it('makes no more calls after it finds its last entry committed and its key gone', async () => {
  const { store, term, entry, commit, play } = await withLostReply();
  store.endLease(store.leases[0], 'test');
  expect(await play(commit, 10_000)).toBe('committed');

  const writes = store.log.length;
  expect(await play(term.confirm(), 1_000)).toBe(false);
  expect(await play(term.commit(entry), 1_000)).toBe('lost');
  expect(store.log).toHaveLength(writes);
});

it('loses a commit that finds neither its key nor its entry', async () => {
  const { store, term, entry, commit, play } = await withLostReply();
  await play(commit, 3_000);
  store.endLease(store.leases[0], 'test');
  expect(await play(term.commit(entry), 1_000)).toBe('lost');
});

it('reports no doubt for a call that fails after it was abandoned', async () => {
  const { connection, observer, term, entry, commit, play } = await withLostReply();
  await play(commit, 3_000);
  observer.doubt.mockClear();
  vi.spyOn(connection, 'commit').mockRejectedValueOnce(new ShardError('unknown', 'it timed out'));
  const late = term.commit(entry);
  term.abandon();
  expect(await play(late, 1_000)).toMatchObject({ name: 'TermAbandoned' });
  expect(observer.doubt).not.toHaveBeenCalled();
});
