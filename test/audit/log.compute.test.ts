import { execFileSync, spawnSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { mkdirSync, mkdtempSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { deflateRawSync } from 'node:zlib';
import * as fc from 'fast-check';
import { open as openLmdb, type RootDatabase } from 'lmdb';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { Chain } from '../../src/audit/chain.ts';
import type { Head } from '../../src/audit/heads.ts';
import type { AuditEvent } from '../../src/audit/event.ts';
import { type Deletion, DeletionReports } from '../../src/audit/log/deletions.ts';
import { AuditLog, type Retention } from '../../src/audit/log/log.ts';
import type { Found, Query } from '../../src/audit/query.ts';
import { verifySlot } from '../../src/audit/verify.ts';
import { type OpWords, SLOT } from '../lock/op-words.ts';
import { Entries, WALL } from './entries.ts';

const DAY_MS = 86_400_000;
const PLENTY: Retention = { days: 30, bytesMax: 1e9 };

let folder: string;
let log: AuditLog;
let entries: Entries;
let chain: Chain;
let deleted: Deletion[];

function open(retention = PLENTY): void {
  log = AuditLog.open(folder, 'c', retention);
  log.onDeleted = (deletion) => deleted.push(deletion);
  chain = new Chain({ cluster: 'c', secret: 's' }, log.heads());
}

beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'holdfast-test-audit-'));
  entries = new Entries();
  deleted = [];
  open();
});
afterEach(async () => {
  await log.close();
  rmSync(folder, { recursive: true });
});

/** Acquires and releases the lock, which makes two events in one group. */
async function hold(lock: string, principal: string, now = WALL, wallMs = now): Promise<void> {
  const op = { name: lock, token: `uuid:${entries.rig.slot.counter}`, principal };
  for (const kind of ['acquire', 'release'] as const) chain.stream('s0', entries.run({ kind, ...op }), log);
  await log.write({ heads: chain.takeChanged(), positions: { s0: entries.rig.slot.counter } }, now, wallMs);
}

function idle(now: number): Promise<void> {
  return log.write({ ...log.bookmark, heads: new Map() }, now);
}

async function editStored(edit: (db: RootDatabase<Buffer, Buffer>) => void): Promise<void> {
  await log.close();
  const db = openLmdb<Buffer, Buffer>({
    path: folder,
    noSubdir: false,
    encoding: 'binary',
    keyEncoding: 'binary',
  });
  edit(db);
  await db.close();
  open();
}

function ask(about: Query['about'], more: Partial<Query> = {}): Found {
  return log.find({ about, namespace: undefined, limit: 100, ...more });
}

function numbers({ events }: Found): number[] {
  return events.map((text) => (JSON.parse(text) as AuditEvent).number);
}

describe('the audit log', () => {
  it('finds the events of a lock and of a principal, newest first, page by page', async () => {
    await hold('a', 'ci');
    await hold('b', 'ops');
    await hold('a', 'ops');
    expect(numbers(ask({ slot: SLOT, lock: 'a' }))).toEqual([6, 5, 2, 1]);
    expect(numbers(ask({ principal: 'ops' }))).toEqual([6, 5, 4, 3]);
    expect(numbers(ask({ principal: 'nobody' }))).toEqual([]);
    expect(numbers(ask({ slot: SLOT, lock: 'a' }, { namespace: 'team' }))).toEqual([]);
    const seen: number[] = [];
    let found = ask({ slot: SLOT, lock: 'a' }, { limit: 1 });
    for (; found.next !== undefined; found = ask({ slot: SLOT, lock: 'a' }, { limit: 1, cursor: found.next }))
      seen.push(...numbers(found));
    expect([...seen, ...numbers(found)]).toEqual([6, 5, 2, 1]);
  });

  it("finds the owner that a claim's session had at that time, also if its id was used again", async () => {
    const session = 'uuid:session';
    const record = async (op: OpWords): Promise<void> => {
      entries.wallMs = WALL + 1_000 * entries.rig.slot.counter;
      chain.stream('s0', entries.run(op), log);
      await log.write({ heads: chain.takeChanged(), positions: {} }, WALL);
    };
    for (const [i, owner] of ['first', '', 'third'].entries()) {
      await record({ kind: 'sessionOpen', name: '', session, owner, ttlMs: 60_000 });
      await record({ kind: 'acquire', name: 'a', token: `uuid:${i}`, session, flags: ['newStub'] });
      await record({ kind: 'release', name: 'a', token: `uuid:${i}` });
      // The slot forgets the session, as it does some time after its end.
      const { counter } = entries.rig.slot;
      entries = new Entries();
      entries.rig.slot.counter = counter;
    }
    const { events } = ask({ slot: SLOT, lock: 'a' });
    const owners: Record<string, string> = {};
    Array.from(log.findSessionOwners(events, owners));
    const found = events.map((text) => owners[(JSON.parse(text) as AuditEvent).id]);
    expect(found).toEqual(['third', 'third', '', '', 'first', 'first']);
  });

  describe('with times that are out of order', () => {
    const LOCK = { slot: SLOT, lock: 'a' };
    const timeAt = (second: number): string => new Date(WALL + second * 1_000).toISOString();
    /** Group `i` has the second `i`, except for those of a wrong clock. */
    const SECONDS = Array.from({ length: 150 }, (_, i) => ({ 20: 9_000, 70: -9_000, 128: 5 })[i] ?? i);

    beforeEach(async () => {
      for (const [i, second] of SECONDS.entries()) {
        entries.wallMs = WALL + second * 1_000;
        await hold(i % 7 === 0 ? 'b' : 'a', i % 3 === 0 ? 'ops' : 'ci');
      }
    });

    /** Reads all pages, with a page per group at most. */
    function readAll(about: Query['about'], more: Partial<Query>): { events: string[]; pages: number } {
      const events: string[] = [];
      for (let pages = 1, cursor: Query['cursor']; ; pages++) {
        const page = log.find({ about, namespace: undefined, limit: 100, ...more, cursor }, () => true);
        events.push(...page.events);
        if ((cursor = page.next) === undefined) return { events, pages };
      }
    }

    async function checkRanges(): Promise<void> {
      const all = [...log.eventsOfSlot(SLOT)].reverse();
      const second = fc.option(fc.integer({ min: -5, max: 155 }).map(timeAt), { nil: undefined });
      const check = fc.property(
        second,
        second,
        fc.integer({ min: 1, max: 3 }),
        fc.boolean(),
        (from, to, limit, isLock) => {
          const expected = all.filter((text) => {
            const { time, lock, principal } = JSON.parse(text) as AuditEvent;
            return (
              time >= (from ?? '') && time <= (to ?? '9') && (isLock ? lock === 'a' : principal === 'ops')
            );
          });
          const range = { ...(from && { from }), ...(to && { to }), limit };
          expect(readAll(isLock ? LOCK : { principal: 'ops' }, range).events).toEqual(expected);
        },
      );
      await fc.assert(check, { numRuns: 30 });
    }

    it('reads only the groups with the times of a query, also those of older versions once they are indexed', async () => {
      const groupsRead = (): number[] =>
        [{ from: timeAt(149) }, { from: timeAt(5), to: timeAt(6) }, { to: timeAt(0) }].map(
          (range) => readAll(LOCK, range).pages,
        );
      expect(groupsRead()).toEqual([2, 3, 2]);
      await checkRanges();
      await editStored((db) => {
        for (const key of db.getKeys({ start: Buffer.from('t') })) db.removeSync(key);
      });
      expect(groupsRead()).toEqual([150, 150, 150]);
      expect(await log.indexOlderGroups(() => true)).toBe(false);
      await checkRanges();
      expect(await log.indexOlderGroups(() => false)).toBe(true);
      expect(groupsRead()).toEqual([2, 3, 2]);
      await checkRanges();
    });

    it('continues behind the last event of a page with other times, and deletes the index with the events', async () => {
      const { next: cursor } = ask(LOCK, { to: timeAt(25), from: timeAt(22), limit: 8 });
      expect(numbers(ask(LOCK, { cursor, limit: 2 }))).toEqual([42, 41]);
      await idle(WALL + 31 * DAY_MS);
      await editStored((db) => expect(db.getKeysCount({ start: Buffer.from('t') })).toBe(1));
    });
  });

  it('continues after it is reopened', async () => {
    await hold('a', 'ci');
    const { reader } = log;
    await log.close();
    open();
    expect(log.reader).toBe(reader);
    expect(log.bookmark.positions).toEqual({ s0: 2 });
    await hold('a', 'ci');
    const head: Head = log.heads().get(SLOT)!;
    expect(verifySlot(log.eventsOfSlot(SLOT), head.hash)).toMatchObject({ events: 4, problems: [] });
  });

  it('stores heads under the names that all releases read', async () => {
    await hold('a', 'ci');
    await log.close();
    const db = openLmdb({ path: folder, noSubdir: false, encoding: 'string', keyEncoding: 'binary' });
    const [{ value }] = db.getRange({ start: Buffer.from('h'), limit: 1 });
    await db.close();
    expect(value).toMatch(/^\{"number":2,"place":0,"unfinished":false,"hash":"[\w-]{22}","shard":"s0"\}$/);
    open();
    expect(log.heads().get(SLOT)).toMatchObject({ number: 2, ordinal: 0 });
  });

  it('reads the complete events that older versions wrote', async () => {
    await hold('a', 'ci');
    const texts = [...log.eventsOfSlot(SLOT)];
    await log.close();
    const db = openLmdb({ path: folder, noSubdir: false, encoding: 'binary', keyEncoding: 'binary' });
    const [events] = db.getKeys({ start: Buffer.from('e'), limit: 1 });
    await db.put(events, deflateRawSync(texts.join('\n')));
    await db.close();
    open();
    expect([...log.eventsOfSlot(SLOT)]).toEqual(texts);
  });

  it('drops events that are too old, and the oldest events when it is too large', async () => {
    await hold('a', 'ci', WALL);
    await hold('a', 'ci', WALL + 20 * DAY_MS);
    await hold('a', 'ci', WALL + 31 * DAY_MS);
    expect(numbers(ask({ slot: SLOT, lock: 'a' }))).toEqual([6, 5, 4, 3]);
    expect(numbers(ask({ principal: 'ci' }))).toEqual([6, 5, 4, 3]);
    expect(log.isShortened).toBe(true);
    expect(deleted.splice(0)).toMatchObject([{ limit: 'audit-days', writtenMs: WALL }]);
    await log.close();
    open({ days: 30, bytesMax: 2_000 });
    for (let i = 0; i < 50; i++) await hold('a', 'ci', WALL + 32 * DAY_MS);
    const left = numbers(ask({ slot: SLOT, lock: 'a' }));
    expect(left[0]).toBe(106);
    expect(left.length).toBeGreaterThan(2);
    expect(left.length).toBeLessThan(40);
    expect(deleted.map(({ limit }) => limit)).toEqual(Array(52 - left.length / 2).fill('audit-mib'));
    expect(verifySlot(log.eventsOfSlot(SLOT), log.heads().get(SLOT)!.hash).problems).toEqual([]);
  });

  it('deletes by running time alone, whatever the wall clock does, also across restarts', async () => {
    const step = fc.record({
      runsDays: fc.nat(12),
      wallDays: fc.constantFrom(0, 0, 40, -40, 4_000, -4_000),
      restarts: fc.boolean(),
    });
    const check = fc.property(fc.array(step, { minLength: 6, maxLength: 12 }), async (steps) => {
      await log.close();
      rmSync(folder, { recursive: true });
      [entries, deleted] = [new Entries(), []];
      open();
      const writtenOn: number[] = [];
      let [day, now] = [0, 0];
      for (const { runsDays, wallDays, restarts } of steps) {
        await hold('a', 'ci', now, WALL + (day + wallDays) * DAY_MS);
        writtenOn.push(day);
        const kept = writtenOn.filter((written) => day - written <= PLENTY.days).length;
        expect(numbers(ask({ slot: SLOT, lock: 'a' }))).toHaveLength(2 * kept);
        expect(deleted).toHaveLength(writtenOn.length - kept);
        day += runsDays;
        await idle((now += runsDays * DAY_MS));
        if (!restarts) continue;
        await log.close();
        open();
        // Another boot has another monotonic clock.
        now = wallDays * DAY_MS;
      }
    });
    await fc.assert(check, { numRuns: 15 });
  });

  it('keeps the groups of an older version for the whole time from the upgrade on', async () => {
    await hold('a', 'ci', 0);
    await idle(25 * DAY_MS);
    await hold('a', 'ci', 25 * DAY_MS, WALL - 40 * DAY_MS);
    await log.close();
    // The second group becomes one that was written after a rollback.
    const db = openLmdb({ path: folder, noSubdir: false, encoding: 'json', keyEncoding: 'binary' });
    const second = Buffer.from('g\0\0\0\0\0\x02');
    await db.put(second, { ...db.get(second), ranMs: undefined });
    await db.close();
    open();
    await idle(0);
    await idle(20 * DAY_MS);
    await log.close();
    open();
    await hold('a', 'ci', 0);
    expect(numbers(ask({ slot: SLOT, lock: 'a' }))).toEqual([6, 5, 4, 3]);
    await hold('a', 'ci', 11 * DAY_MS);
    expect(numbers(ask({ slot: SLOT, lock: 'a' }))).toEqual([8, 7, 6, 5]);
  });

  it('keeps the age that the groups of an older version had at its last write', async () => {
    for (const day of [0, 20, 29]) await hold('a', 'ci', 0, WALL + day * DAY_MS);
    await editStored((db) => {
      for (const { key, value } of db.getRange({ start: Buffer.from('g'), end: Buffer.from('h') }))
        db.putSync(key, Buffer.from(JSON.stringify({ ...JSON.parse(String(value)), ranMs: undefined })));
    });
    const left = async (ranDays: number): Promise<number[]> => {
      await log.write({ ...log.bookmark, heads: new Map() }, ranDays * DAY_MS, WALL + 4_000 * DAY_MS);
      return numbers(ask({ slot: SLOT, lock: 'a' }));
    };
    expect(await left(0)).toEqual([6, 5, 4, 3, 2, 1]);
    expect(await left(2)).toEqual([6, 5, 4, 3]);
    expect(await left(22)).toEqual([6, 5]);
    expect(await left(31)).toEqual([]);
  });

  it.each([
    ['stop', 500],
    ['crash', 4_000],
  ])('deletes old events of an idle log over many short runs that each end in a %s', async (end, runMs) => {
    await hold('a', 'ci', 0);
    for (let run = 1; run <= 5; run++) {
      if (end === 'stop') await log.close();
      else await (log as unknown as { db: RootDatabase }).db.close();
      open({ ...PLENTY, days: (4.5 * runMs) / DAY_MS });
      await idle(0);
      await idle(runMs);
      expect(numbers(ask({ slot: SLOT, lock: 'a' }))).toEqual(run < 5 ? [2, 1] : []);
    }
    expect(deleted).toMatchObject([{ limit: 'audit-days' }]);
  });

  it('reports every deleted byte, at once and then in one line per minute', () => {
    const lines: object[] = [];
    const reports = new DeletionReports((_level, _message, fields) => lines.push(fields));
    for (let second = 0; second <= 70; second++) {
      reports.add({ limit: 'audit-mib', bytes: 1, writtenMs: 1_000 * second });
      reports.flushIfDue(1_000 * second);
    }
    reports.flush();
    expect(lines).toMatchObject([
      { bytes: 1 },
      { limit: 'audit-mib', bytes: 60, from: '1970-01-01T00:00:01.000Z', to: '1970-01-01T00:01:00.000Z' },
      { bytes: 10 },
    ]);
  });

  it('loses nothing on a full disk, and continues when there is space', async ({ skip }) => {
    const disk = join(folder, 'disk');
    mkdirSync(disk);
    if (spawnSync('mount', ['-t', 'tmpfs', '-o', 'size=2m', 'tmpfs', disk]).status !== 0)
      skip('this user can make no file system');
    const small = AuditLog.open(join(disk, 'audit'), 'c', PLENTY);
    try {
      for (const token of Array.from({ length: 50 }, (_, i) => `uuid:${i}`))
        chain.stream(
          's0',
          entries.run({ kind: 'acquire', name: token, token, owner: token.repeat(9) }),
          small,
        );
      const heads = chain.takeChanged();
      const positions = { s0: 1 };
      const other = join(disk, 'other');
      expect(() => writeFileSync(other, new Uint8Array(4 * 1024 * 1024))).toThrow('ENOSPC');
      await expect(small.write({ heads, positions }, WALL)).rejects.toThrow(
        'the audit log cannot be written: No space left on device',
      );
      expect(small.bookmark.positions).toEqual({});
      rmSync(other);
      await small.write({ heads: chain.takeChanged(), positions }, WALL);
      expect(verifySlot(small.eventsOfSlot(SLOT), heads.get(SLOT)!.hash)).toMatchObject({
        events: 50,
        problems: [],
      });
    } finally {
      await small.close();
      execFileSync('umount', ['--lazy', disk]);
    }
  });

  it('stops growing on the disk of embedded shards that are short of space, unless it is small', async ({
    skip,
  }) => {
    if (spawnSync('mount', ['-t', 'tmpfs', '-o', 'size=2m', 'tmpfs', folder]).status !== 0)
      skip('this user can make no file system');
    const record = (): Promise<void> => hold(randomBytes(200).toString('hex'), 'ci');
    const fill = async (): Promise<void> => {
      for (let i = 0; i < 1_000; i++) await record();
    };
    try {
      await log.close();
      open();
      log.leaveDiskTo(folder);
      await record();
      await expect(fill()).rejects.toThrow('No space left on device');
      expect(statSync(join(folder, 'data.mdb')).size).toBeLessThan(256 * 1024);
      log.leaveDiskTo(tmpdir());
      await record();
    } finally {
      execFileSync('umount', ['--lazy', folder]);
    }
  });

  it('applies a lower limit after it has filled its disk', async ({ skip }) => {
    if (spawnSync('mount', ['-t', 'tmpfs', '-o', 'size=512k', 'tmpfs', folder]).status !== 0)
      skip('this user can make no file system');
    const record = async (): Promise<void> => {
      for (let i = 0; i < 1_000; i++) await hold(randomBytes(200).toString('hex'), 'ci');
    };
    try {
      await log.close();
      open();
      await expect(record()).rejects.toThrow('lower --audit-mib');
      await log.close();
      open({ days: 30, bytesMax: 50_000 });
      await record();
      expect(verifySlot(log.eventsOfSlot(SLOT), log.heads().get(SLOT)!.hash).problems).toEqual([]);
    } finally {
      execFileSync('umount', ['--lazy', folder]);
    }
  });

  it('is not readable by other users of the machine', async () => {
    const own = join(folder, 'own');
    await AuditLog.open(own, 'c', PLENTY).close();
    expect(statSync(own).mode & 0o777).toBe(0o700);
  });

  it('rejects the log of another cluster, and folders with other data', async () => {
    await hold('a', 'ci');
    await log.close();
    expect(() => AuditLog.open(folder, 'other', PLENTY)).toThrow('the log of another cluster');
    expect(() => AuditLog.openToRead(join(folder, 'nothing'))).toThrow('has no audit log');
    open();
  });
});
