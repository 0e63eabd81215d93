/** Which entries a read uses, and what happens when Redis fails, with a link that the test controls. */
import { expect, test } from 'vitest';
import { entryOf, sinceOf } from '../../../src/api/cache/entries.ts';
import { RedisReadCache } from '../../../src/api/cache/read-cache.ts';
import type { RedisLink } from '../../../src/api/cache/redis-link.ts';
import { systemClock } from '../../../src/platform/clock.ts';
import { LIMITS } from '../../../src/platform/limits.ts';
import { Kind, KindFlag, Op } from '../../../src/platform/op.ts';
import { addAge, readAge } from '../../../src/protocol/binary/aged-response.ts';
import {
  endResponse,
  OpResponse,
  ResponseBytes,
  Event,
  readResponse,
  Section,
  writeResponse,
} from '../../../src/protocol/binary/response.ts';
import { until } from '../../../harness/patience.ts';

const CLIENT = 7;

class Started {
  /** Keys of each call that reads. */
  readonly calls: string[][] = [];
  /** Names in each call that writes. */
  readonly written: string[][] = [];
  readonly entries: Buffer[] = [];
  /** Flags of the reads that were sent to owners. */
  readonly asked: number[] = [];
  /** The id of the last read that was sent to an owner. */
  askedId = 0;
  readonly log: string[] = [];
  /** Advances only when the test says so. It is a whole number, so that ages have no rounding error. */
  now = 60_000_000;
  /** The time that Redis returns to calls that request it. */
  redisMs = 1_000_000;
  /** Number of calls that requested the time. */
  timesAsked = 0;
  /** The maximum ages that the responses to clients reported. */
  readonly agesMs: (number | undefined)[] = [];
  /** The revisions in the responses to clients. */
  readonly revisions: number[] = [];
  read: RedisLink['read'] = async (keys) => keys.map(() => null);
  readonly cache: RedisReadCache;

  constructor(isCluster: boolean) {
    this.cache = new RedisReadCache({
      link: {
        isCluster,
        read: (keys) => {
          this.calls.push(keys.map(String));
          return this.read(keys);
        },
        readWithTime: async (keys) => {
          this.calls.push(keys.map(String));
          this.timesAsked++;
          const { redisMs } = this;
          return [redisMs, ...(await this.read(keys))];
        },
        write: async (keys, entries) => {
          this.entries.push(...entries);
          this.written.push(keys.map((key) => String(key).replace(/.*:/, '')));
        },
        probe: async () => 'OK',
        reasonOf: ({ message }) => message,
        close: () => {},
      },
      cluster: 'c1',
      clock: { ...systemClock, now: () => this.now },
      askOwner: ({ flags, id }) => {
        this.asked.push(flags);
        this.askedId = id;
      },
      deliver: (_connection, source, at) => {
        const response = new OpResponse();
        readResponse(source, at, response);
        this.agesMs.push(readAge(response));
        this.revisions.push(response.revision);
      },
      reject: () => {},
      checker: undefined,
      log: {
        info: (_, line) => this.log.push(line),
        warn: (_, line) => this.log.push(line),
        error: (_, line) => this.log.push(line),
      },
    });
    this.cache.connection = CLIENT + 1;
  }

  static async up(isCluster = false): Promise<Started> {
    const started = new Started(isCluster);
    await until(() => expect(started.cache.isUp).toBe(true));
    return started;
  }

  /** Reads from another process's slot, or with `isOwn` from a local worker's slot. */
  take(key: string, hash = 0, isOwn = false): boolean {
    const op = new Op();
    op.kind = Kind.get;
    op.flags = KindFlag.cached.bit;
    op.bytes = Buffer.from(key);
    op.keyLength = op.bytes.length;
    op.hash = hash;
    op.connection = CLIENT;
    if (!isOwn) return this.cache.take(op);
    const hasResponse = this.cache.takeOwn(op);
    if (!hasResponse) this.askedId = op.id;
    return hasResponse;
  }

  /** Lets the owner serve the last read from memory. */
  ownerRemembers(ageMs: number, revision = 0): void {
    const out = new ResponseBytes();
    const response = new OpResponse();
    response.id = this.askedId;
    response.status = 200;
    response.sections = Section.state;
    response.revision = revision;
    writeResponse(out, response);
    addAge(out, 0, 0, ageMs);
    endResponse(out, 0);
    this.cache.responses(out, 0, out.length);
  }

  /** A worker reports a changed lock: its key, and its state. */
  change(key: string, revision = 0): void {
    const out = new ResponseBytes();
    const response = new OpResponse();
    response.status = Event.changed;
    response.sections = Section.detail;
    response.detailBytes = Buffer.from(key);
    response.detailLength = response.detailBytes.length;
    writeResponse(out, response);
    response.sections = Section.state;
    response.revision = revision;
    writeResponse(out, response);
    this.cache.responses(out, 0, out.length);
  }
}

/** A state that was current at `sinceMs` on Redis's clock. */
function entryFrom(sinceMs: number): Buffer {
  const state = new ResponseBytes();
  const response = new OpResponse();
  response.status = 200;
  response.sections = Section.state;
  writeResponse(state, response);
  return entryOf(1, sinceMs, state.bytes, 0, state.length);
}

test('the first change is written at once, and those of the next milliseconds are batched', async () => {
  const started = await Started.up();
  started.change('one');
  await until(() => expect(started.written).toEqual([['one']]), { interval: 1 });
  for (const key of ['two', 'three']) {
    started.change(key);
    await new Promise((resolve) => setImmediate(resolve));
  }
  await until(() => expect(started.written).toHaveLength(2), { interval: 1 });
  expect(started.written[1]).toEqual(['two', 'three']);
  started.cache.shutDown();
});

test('a state that an owner serves from memory is backdated to before the query', async () => {
  const started = await Started.up();
  started.take('one');
  await until(() => expect(started.asked).toHaveLength(1));
  started.ownerRemembers(70);
  await until(() => expect(started.entries.map(sinceOf)).toEqual([1_000_000 - 70]));
  started.cache.shutDown();
});

test("Redis's time is briefly extrapolated, counting from before it was requested", async () => {
  const started = await Started.up();
  const entry = entryFrom(started.redisMs - 300);
  const wayMs = 40;
  started.read = async (keys) => {
    started.now += wayMs;
    return keys.map(() => entry);
  };
  const read = async (): Promise<void> => {
    const responses = started.agesMs.length;
    // Another name each time, because the first response is remembered.
    started.take(`name-${responses}`);
    await until(() => expect(started.agesMs).toHaveLength(responses + 1), { interval: 1 });
  };
  await read();
  started.now += 50;
  await read();
  expect(started.timesAsked).toBe(1);
  started.now += LIMITS.cacheClockMs;
  started.redisMs += 2 * wayMs + 50 + LIMITS.cacheClockMs;
  await read();
  expect(started.timesAsked).toBe(2);
  const errorMs = 2;
  expect(started.agesMs.map((ageMs) => ageMs! - errorMs)).toEqual([
    300 + wayMs,
    350 + 2 * wayMs,
    350 + 3 * wayMs + LIMITS.cacheClockMs,
  ]);
  started.cache.shutDown();
});

test('a recent state from Redis is served again without a call, with a greater age', async () => {
  const started = await Started.up();
  const entry = entryFrom(started.redisMs - 100);
  started.read = async (keys) => keys.map(() => entry);
  started.take('one');
  await until(() => expect(started.agesMs).toHaveLength(1), { interval: 1 });
  started.now += LIMITS.cacheRecentMs - 1;
  expect(started.take('one')).toBe(true);
  // An owner's responses in the same turn are in a different buffer.
  started.ownerRemembers(0);
  const errorMs = 2;
  expect(started.agesMs).toEqual([100 + errorMs, 100 + errorMs + LIMITS.cacheRecentMs - 1]);
  expect(started.calls).toHaveLength(1);
  started.now++;
  started.take('one');
  await until(() => expect(started.calls).toHaveLength(2), { interval: 1 });
  expect(started.cache.hits).toBe(2);
  expect(started.cache.recentHits).toBe(1);
  started.cache.shutDown();
});

test('a state that is due for a refresh is not served from memory', async () => {
  const started = await Started.up();
  const entry = entryFrom(started.redisMs - LIMITS.cacheRenewMs);
  started.read = async (keys) => keys.map(() => entry);
  for (const calls of [1, 2]) {
    started.take('one');
    await until(() => expect(started.agesMs).toHaveLength(calls), { interval: 1 });
    expect(started.calls).toHaveLength(calls);
  }
  started.cache.shutDown();
});

test("a local worker's state is served until the worker reports a change, and then the new state is", async () => {
  const started = await Started.up();
  expect(started.take('one', 0, true)).toBe(false);
  started.ownerRemembers(5, 10);
  started.now += 2 * LIMITS.cacheRecentMs;
  const read = async (): Promise<void> => {
    const responses = started.agesMs.length;
    expect(started.take('one', 0, true)).toBe(true);
    await until(() => expect(started.agesMs).toHaveLength(responses + 1), { interval: 1 });
  };
  await read();
  started.change('one', 12);
  // Change reports may arrive late, if they had to wait for a later round.
  started.change('one', 11);
  await read();
  expect(started.revisions).toEqual([10, 10, 12]);
  // The state may have changed right after the worker was asked, so its age counts from then.
  expect(started.agesMs).toEqual([5, 5 + 2 * LIMITS.cacheRecentMs, 5 + 2 * LIMITS.cacheRecentMs]);
  started.now += LIMITS.cacheRenewMs;
  expect(started.take('one', 0, true)).toBe(false);
  expect(started.calls).toHaveLength(0);
  started.cache.shutDown();
});

test('locks of the same name in two namespaces have two entries, read with one call', async () => {
  const started = await Started.up();
  started.take('name');
  started.take('billing\0name');
  await until(() => expect(started.asked).toHaveLength(2));
  expect(started.calls).toEqual([['holdfast1:c1:{0}:name', 'holdfast1:c1:{0}:billing\0name']]);
  started.cache.shutDown();
});

test('in a Redis cluster each call has keys of one tag', async () => {
  const started = await Started.up(true);
  for (const hash of [1, 2, 65]) started.take(`name-${hash}`, hash);
  await until(() => expect(started.asked).toHaveLength(3));
  expect(started.calls).toEqual([
    ['holdfast1:c1:{1}:name-1', 'holdfast1:c1:{1}:name-65'],
    ['holdfast1:c1:{2}:name-2'],
  ]);
  started.cache.shutDown();
});

test('an unresponsive Redis gets no more calls, and reads go to the owners as strong reads', async () => {
  const started = await Started.up();
  started.read = () => new Promise(() => {});
  const from = performance.now();
  started.take('one');
  await until(() => expect(started.asked).toEqual([0]));
  expect(performance.now() - from).toBeGreaterThanOrEqual(LIMITS.cacheCallMsMax - 1);
  expect(started.take('two')).toBe(false);
  expect(started.cache.failedReads).toBe(1);
  expect(started.log.at(-1)).toContain('no response in 100 ms');
  // A probe succeeds, so Redis is used again.
  await until(() => expect(started.take('three')).toBe(true));
  started.cache.shutDown();
});
