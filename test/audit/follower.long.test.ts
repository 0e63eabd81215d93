/** Follows the trail of real embedded shards. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import type { ChainedEvent } from '../../src/audit/chain.ts';
import { Follower, type Positions } from '../../src/audit/follower.ts';
import { Publisher } from '../../src/audit/kafka/publisher.ts';
import { Outbox } from '../../src/audit/outbox.ts';
import { Stage } from '../../src/audit/stage.ts';
import { verifySlot } from '../../src/audit/verify.ts';
import { systemClock } from '../../src/platform/clock.ts';
import { LIMITS } from '../../src/platform/limits.ts';
import { openEmbeddedStore } from '../../src/storage/embedded/store.ts';
import { eachEntry, ShardError, type ShardStore } from '../../src/storage/store.ts';
import { PUBLISHER_KEY, TRAIL_PREFIX, trailKey, trailReaderKey } from '../../src/storage/slots/records.ts';
import { eventOf, textOf } from '../servers/audit-events.ts';
import { Entries, numbersIn } from './entries.ts';
import { until } from '../patience.ts';

let folder: string;
let stores: ShardStore[];

beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'holdfast-test-trail-'));
  stores = ['s0', 's1'].map((name) => openEmbeddedStore({ name, folder: join(folder, name) }));
});
afterEach(async () => {
  await Promise.all(stores.map((store) => store.close()));
  rmSync(folder, { recursive: true });
});

async function put(store: ShardStore, term: string, seq: number, value: Uint8Array): Promise<void> {
  await store.txn({ compares: [], changes: [{ put: trailKey(term, seq), value, unwatched: true }] });
}

async function countEntries(store: ShardStore): Promise<number> {
  let count = 0;
  await eachEntry(store, TRAIL_PREFIX, { keysOnly: true }, () => count++);
  return count;
}

describe('the entries of a shard', () => {
  it('are returned in commit order, whichever term wrote them', async () => {
    const [store] = stores;
    const order = ['b', 'a', 'a', 'c', 'b', 'a'];
    const outbox = new Outbox(store, 0);
    const read: number[] = [];
    for (const [i, term] of order.entries()) {
      await put(store, term, i, Uint8Array.of(i));
      if (i % 3 === 2) read.push(...(await outbox.next()).map(({ value }) => value[0]));
    }
    expect(read).toEqual([0, 1, 2, 3, 4, 5]);
    expect(await outbox.next()).toEqual([]);
    // A second reader resumes from a position.
    const later = new Outbox(store, (await new Outbox(store, 0).next())[3].modRevision);
    expect((await later.next()).map(({ value }) => value[0])).toEqual([4, 5]);
  });

  it('are read from the start when the store was replaced by one with lower revisions', async () => {
    const [store] = stores;
    const outbox = new Outbox(store, 1_000);
    await put(store, 'a', 1, Uint8Array.of(1));
    expect((await outbox.next()).map(({ value }) => value[0])).toEqual([1]);
    expect(await outbox.next()).toEqual([]);
  });

  it('are deleted when all readers have passed them', async () => {
    const [store] = stores;
    const [fast, slow] = [new Outbox(store, 0), new Outbox(store, 0)];
    const pass = async (outbox: Outbox, id: string): Promise<void> => {
      await outbox.next();
      await outbox.acknowledge(id, outbox.position, 1_000);
    };
    await slow.acknowledge('slow', 0, 1_000);
    await put(store, 'a', 1, Uint8Array.of(1));
    await pass(fast, 'fast');
    expect(await countEntries(store)).toBe(1);
    await pass(slow, 'slow');
    expect(await countEntries(store)).toBe(0);
    await put(store, 'a', 2, Uint8Array.of(2));
    await pass(slow, 'slow');
    expect(await countEntries(store)).toBe(1);
    await pass(fast, 'fast');
    expect(await countEntries(store)).toBe(0);
  });

  it('are kept for a reader that joins after others were deleted', async () => {
    const [store] = stores;
    const log = new Outbox(store, 0);
    const pass = async (seq: number): Promise<void> => {
      await put(store, 'a', seq, Uint8Array.of(seq));
      await log.next();
      await log.acknowledge('log', log.position, 1_000);
    };
    await pass(1);
    expect(await countEntries(store)).toBe(0);
    await new Outbox(store, 0).acknowledge('kafka', 0, 1_000);
    await pass(2);
    expect(await countEntries(store)).toBe(1);
  });

  it('are kept for an expected reader that has not recorded a position yet', async () => {
    const [store] = stores;
    const log = new Outbox(store, 0);
    await put(store, 'a', 1, Uint8Array.of(1));
    await log.next();
    await log.acknowledge('log', log.position, 1_000, 'kafka');
    expect(await countEntries(store)).toBe(1);
    await new Outbox(store, 0).acknowledge('kafka', log.position, 1_000);
    await log.acknowledge('log', log.position, 1_000, 'kafka');
    expect(await countEntries(store)).toBe(0);
  });

  it('are deleted oldest first when there are too many, and when a reader has been gone for long', async () => {
    const [store] = stores;
    const outbox = new Outbox(store, 0);
    const size = 1024 * 1024;
    const count = LIMITS.trailBytesMax / size + 8;
    await outbox.acknowledge('gone', 0, 1_000);
    for (let i = 0; i < count; i++) await put(store, 'a', i, new Uint8Array(size));
    while ((await outbox.next()).length > 0);
    const dropped = (await outbox.acknowledge('here', 0, 1_000)) / size;
    // Entries are deleted in whole pages.
    expect(dropped).toBeGreaterThanOrEqual(8);
    expect(dropped).toBeLessThan(12);
    expect(await countEntries(store)).toBe(count - dropped);
    // The other reader has missed entries, so the rest is not kept for it.
    await outbox.acknowledge('here', outbox.position, 1_000);
    expect(await countEntries(store)).toBe(0);
    await new Outbox(store, 0).acknowledge('gone', 0, 1_000);
    await put(store, 'a', count, Uint8Array.of(1));
    await outbox.next();
    await outbox.acknowledge('here', outbox.position, 1_000 + LIMITS.trailReaderMs);
    expect(await countEntries(store)).toBe(0);
  });
});

describe('a follower', () => {
  const delivered: ChainedEvent[] = [];
  let failures = 0;
  let positions: Positions = {};
  const logged: string[] = [];
  const stuck: boolean[] = [];
  const follow = (shards = stores): Follower =>
    new Follower(
      shards,
      { cluster: 'c', secret: 's' },
      { heads: new Map(), positions: {} },
      {
        reader: 'test',
        deliver: async (events, _, at) => {
          if (failures-- > 0) throw new Error('not now');
          delivered.push(...events);
          positions = at;
        },
        settle: async () => positions,
      },
      systemClock,
      new Stage(
        'log',
        (level, message) => logged.push(`${level}: ${message}`),
        ({ isStuck }) => stuck.push(isStuck),
      ),
    );
  beforeEach(() => {
    delivered.length = 0;
    logged.length = 0;
    stuck.length = 0;
    failures = 0;
    positions = {};
  });

  it('follows a slot from shard to shard, also if it reads the newer one first', async () => {
    const entries = new Entries();
    const make = (kind: 'acquire' | 'release', n: number): Uint8Array =>
      entries.run({ kind, name: 'a', token: `uuid:${n}` });
    await put(stores[0], 'a', 1, make('acquire', 1));
    const follower = follow();
    await follower.catchUp();
    // The slot moves after s0 was read and before s1 is.
    const [second, third, fourth] = [make('release', 1), make('acquire', 2), make('release', 2)];
    const { next } = Outbox.prototype;
    const [s0, s1] = stores;
    let isMoved = false;
    s1.range = (async (...args) => {
      if (!isMoved) {
        isMoved = true;
        await put(s0, 'a', 2, second);
        await put(s1, 'b', 1, third);
        await put(s1, 'b', 2, fourth);
      }
      return Object.getPrototypeOf(s1).range.apply(s1, args);
    }) as ShardStore['range'];
    await follower.catchUp();
    expect(next).toBeDefined();
    expect(delivered.map((one) => eventOf(one).event)).toEqual([
      'granted',
      'released',
      'moved',
      'granted',
      'released',
    ]);
    expect(verifySlot(delivered.map(textOf)).problems).toEqual([]);
  });

  it('eventually delivers everything in order after delivery has failed for a while', async () => {
    const entries = new Entries();
    const all: Uint8Array[] = [];
    for (let i = 1; i <= 20; i++) {
      all.push(entries.run({ kind: 'acquire', name: `${i}`, token: `uuid:${i}` }));
      await put(stores[0], 'a', i, all[i - 1]);
    }
    failures = 3;
    await follow().catchUp();
    expect(delivered.map((one) => eventOf(one).number)).toEqual(all.flatMap(numbersIn));
    expect(positions['s0']).toBeGreaterThan(0);
    expect(logged).toEqual([
      'warn: the audit trail cannot be delivered; the shards keep it',
      'info: the audit trail is delivered again',
    ]);
    expect(stuck).toEqual([false, true, true, true, false]);
  });

  it('records its position in a shard that is added while delivery fails', async () => {
    await put(stores[0], 'a', 1, new Entries().run({ kind: 'acquire', name: 'a', token: 'uuid:1' }));
    failures = Infinity;
    const follower = follow(stores.slice(0, 1));
    const caughtUp = follower.catchUp();
    const isRecordedIn = async (store: ShardStore) => (await store.get(trailReaderKey('test'))) !== undefined;
    try {
      await until(() => isRecordedIn(stores[0]));
      follower.setStores(stores);
      await until(() => isRecordedIn(stores[1]));
    } finally {
      failures = 0;
      await caughtUp;
    }
  });

  it('keeps the chain whole when an entry is damaged after its first record', async () => {
    const entries = new Entries();
    const [first, second] = [1, 2].map((n) =>
      entries.run({ kind: 'acquire', name: `${n}`, token: `uuid:${n}` }),
    );
    await put(stores[0], 'a', 1, Uint8Array.of(...first, 0xff));
    await put(stores[0], 'a', 2, second);
    const follower = follow(stores.slice(0, 1));
    await follower.catchUp();
    expect(verifySlot(delivered.map(textOf))).toMatchObject({ events: 2, problems: [] });
    expect(logged).toEqual(['error: an entry of the audit trail cannot be read']);
  });

  it('never reports a position beyond the events that a stream sink has received', async () => {
    const [s0, s1] = stores;
    await put(s0, 'a', 1, new Entries().run({ kind: 'acquire', name: 'a', token: 'uuid:1' }));
    let appended = 0;
    const sink = {
      reader: 'test',
      append: () => appended++,
      flush: async () => {},
      settle: async () => ({}),
    };
    const stage = new Stage('log', vi.fn(), vi.fn());
    const start = { heads: new Map(), positions: {} };
    const follower = new Follower(stores, { cluster: 'c', secret: 's' }, start, sink, systemClock, stage);
    const states = new Set<string>();
    const range = s1.range.bind(s1);
    // A query can make the log store its buffer during any read.
    s1.range = (...args) => {
      states.add(`${appended} ${follower.takeProgress().positions['s0'] > 0}`);
      return range(...args);
    };
    await follower.catchUp();
    expect([...states]).toEqual(['0 false', '1 true']);
  });

  it('is stuck while a shard cannot be read, and logs that once', async () => {
    const follower = follow();
    const { range } = stores[1];
    stores[1].range = () => Promise.reject(new ShardError('unknown', 'no leader'));
    await follower.catchUp();
    await follower.catchUp();
    expect(stuck.at(-1)).toBe(true);
    expect(logged.filter((line) => line === 'warn: the audit trail of a shard cannot be read')).toHaveLength(
      1,
    );
    stores[1].range = range;
    await until(
      async () => {
        await follower.catchUp();
        expect(stuck.at(-1)).toBe(false);
      },
      { timeout: 20_000 },
    );
  });

  it('reports a gap, and nothing else, when a shard had to drop its oldest entries', async () => {
    const [store] = stores;
    // A quarter of this quota is what a shard always keeps.
    const quotaBytes = 4 * LIMITS.trailBytesMin;
    store.status = async () => ({
      ...(await Object.getPrototypeOf(store).status.call(store)),
      quotaBytes,
      bytesInUse: 0,
    });
    const entries = new Entries();
    const [name, owner] = ['n'.repeat(500), 'o'.repeat(256)];
    let bytes = 0;
    let count = 0;
    for (let seq = 1; bytes < 2 * LIMITS.trailBytesMin; seq++) {
      for (let i = 0; i < 250; i++) {
        const token = `uuid:${count}`;
        entries.rig.run({ kind: 'acquire', name, token, owner });
        entries.rig.run({ kind: 'release', name, token });
        count += 2;
      }
      const value = entries.trail.take(0, 0)!.slice();
      bytes += value.length;
      await put(store, 'a', seq, value);
    }
    failures = 4;
    await follow().catchUp();
    const events = delivered.map(eventOf);
    const numbers = events.map(({ number }) => number);
    expect(numbers.at(-1)).toBe(count);
    const gaps = events.filter(({ event }) => event === 'gap');
    expect(gaps).toHaveLength(1);
    const [{ from, number }] = gaps;
    expect(numbers.filter((n) => n < from! || n > number)).toHaveLength(count - (number - from! + 1));
    expect(logged).toContain('error: the audit trail has a gap: the shard could not keep more of it');
  });
});

it('a heartbeat of the publisher does not undo a position that is being recorded', async ({
  onTestFinished,
}) => {
  const [store] = stores;
  await put(store, 'a', 1, new Entries().run({ kind: 'acquire', name: 'a', token: 'uuid:1' }));
  vi.useFakeTimers({ toFake: ['setInterval', 'clearInterval'] });
  onTestFinished(() => void vi.useRealTimers());
  const written: Positions[] = [];
  const txn = store.txn.bind(store);
  store.txn = (request) => {
    const [first, ...heads] = request.changes;
    if ('put' in first && first.put === PUBLISHER_KEY) {
      written.push(JSON.parse(Buffer.from(first.value).toString()).positions);
      if (heads.length > 0) vi.advanceTimersToNextTimer();
    }
    return txn(request);
  };
  const producer = { async send() {}, async sendHeads() {}, async close() {} };
  const stage = new Stage('kafka', vi.fn(), vi.fn());
  const stages = { events: stage, heads: stage };
  const publisher = new Publisher([store], { cluster: 'c', secret: 's' }, 'p', producer, systemClock, stages);
  const ended = publisher.run();
  await until(() => written.length === 3);
  await publisher.stop();
  await ended;
  const [election, recorded, heartbeat, stop] = written;
  expect([election, recorded]).toEqual([{}, { s0: expect.any(Number) }]);
  expect([heartbeat, stop]).toEqual([recorded, recorded]);
});
