/** Follows the trail of real embedded shards. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import type { AuditEvent } from '../../src/audit/event.ts';
import { Follower } from '../../src/audit/follower.ts';
import { Outbox } from '../../src/audit/outbox.ts';
import { Stage } from '../../src/audit/stage.ts';
import { verifySlot } from '../../src/audit/verify.ts';
import { systemClock } from '../../src/platform/clock.ts';
import { openEmbeddedStore } from '../../src/storage/embedded/store.ts';
import { ShardError, type ShardStore } from '../../src/storage/store.ts';
import { encodeRecord, NEW_SLOT, slotKey, trailKey } from '../../src/storage/slots/records.ts';
import { Entries, numbersIn } from './entries.ts';
import { until } from '../../harness/patience.ts';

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

describe('the entries of a shard', () => {
  const valuesIn = async (outbox: Outbox): Promise<number[]> => {
    await outbox.refresh();
    return (await outbox.next()).map(({ value }) => value[0]);
  };

  it('are returned in commit order, whichever term wrote them', async () => {
    const [store] = stores;
    const order = ['b', 'a', 'a', 'c', 'b', 'a'];
    const outbox = new Outbox(store, { revision: 0 });
    const read: number[] = [];
    for (const [i, term] of order.entries()) {
      await put(store, term, i, Uint8Array.of(i));
      if (i % 3 === 2) read.push(...(await valuesIn(outbox)));
    }
    expect(read).toEqual([0, 1, 2, 3, 4, 5]);
    expect(await valuesIn(outbox)).toEqual([]);
    // A second reader resumes from a position.
    const revision = (await store.get(trailKey('c', 3)))!.modRevision;
    expect(await valuesIn(new Outbox(store, { revision }))).toEqual([4, 5]);
  });

  it('are read from the start when the store was replaced by one with lower revisions', async () => {
    const [store] = stores;
    const outbox = new Outbox(store, { revision: 1_000 });
    await put(store, 'a', 1, Uint8Array.of(1));
    expect(await valuesIn(outbox)).toEqual([1]);
    expect(await valuesIn(outbox)).toEqual([]);
  });
});

describe('a follower', () => {
  const delivered: string[] = [];
  const eventOf = (text: string): AuditEvent => JSON.parse(text) as AuditEvent;
  let failures = 0;
  let group: string[] = [];
  const logged: string[] = [];
  const stuck: boolean[] = [];
  const follow = (shards = stores): Follower =>
    new Follower(
      shards,
      { cluster: 'c', secret: 's' },
      { heads: new Map(), positions: {} },
      {
        append: ({ json }) => group.push(Buffer.from(json).toString()),
        endGroup: () => {
          const texts = group.splice(0);
          return async () => {
            if (failures-- > 0) throw new Error('not now');
            for (const text of texts) delivered.push(text);
          };
        },
        settle: async () => {},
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
    group = [];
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
    expect(delivered.map((one) => eventOf(one).event)).toEqual([
      'granted',
      'released',
      'moved',
      'granted',
      'released',
    ]);
    expect(verifySlot(delivered).problems).toEqual([]);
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
    expect(logged).toEqual([
      'warn: the audit trail cannot be delivered; the shards keep it',
      'info: the audit trail is delivered again',
    ]);
    expect(stuck).toEqual([false, true, true, true, false]);
  });

  it('reports real gaps in two shards, and the events that a move has put behind one of them', async () => {
    const entries = new Entries();
    const all = [1, 2, 3, 4, 5].map((n) =>
      entries.run({ kind: 'acquire', name: `${n}`, token: `uuid:${n}` }),
    );
    // The later entries are a millisecond younger.
    for (const entry of all.slice(2)) entry[1]++;
    await put(stores[1], 'a', 1, all[1]);
    await put(stores[0], 'a', 1, all[2]);
    await put(stores[0], 'a', 2, all[4]);
    await follow().catchUp();
    const kinds = delivered.map(eventOf).map(({ event, number }) => `${event} ${number}`);
    expect(kinds).toEqual(['gap 1', 'granted 2', 'moved 2', 'granted 3', 'gap 4', 'granted 5']);
  });

  it.each([
    [1, ['gap', 'granted']],
    [2, []],
  ])('waits for an unreadable shard only if the slot has moved (epoch %i)', async (epoch, kinds) => {
    const entries = new Entries();
    const [, second] = [1, 2].map((n) => entries.run({ kind: 'acquire', name: `${n}`, token: `uuid:${n}` }));
    await put(stores[0], 'a', 1, second);
    const record = { put: slotKey(entries.rig.slot.number), value: encodeRecord({ ...NEW_SLOT, epoch }) };
    await stores[0].txn({ compares: [], changes: [record] });
    stores[1].range = () => Promise.reject(new ShardError('unknown', 'no leader'));
    await follow().catchUp();
    expect(delivered.map((text) => eventOf(text).event)).toEqual(kinds);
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
    expect(verifySlot(delivered)).toMatchObject({ events: 2, problems: [] });
    expect(logged).toEqual(['error: an entry of the audit trail cannot be read']);
  });

  it('never reports a position beyond the events that a stream sink has received', async () => {
    const [s0, s1] = stores;
    await put(s0, 'a', 1, new Entries().run({ kind: 'acquire', name: 'a', token: 'uuid:1' }));
    let appended = 0;
    const sink = {
      append: () => appended++,
      endGroup: () => async () => {},
      settle: async () => {},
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
});
