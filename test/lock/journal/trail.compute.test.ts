/** The records of the audit trail show who holds which lock, without the journal. */
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { LIMITS } from '../../../src/platform/limits.ts';
import { JournalError } from '../../../src/lock/journal/codec.ts';
import { readTrail, TrailKind, type TrailRecord, TrailWhy } from '../../../src/lock/journal/trail.ts';
import { TrailWriter } from '../../../src/lock/journal/trail-writer.ts';
import { holdersOf, heldLocks } from '../../../src/lock/lock-view.ts';
import type { Slot } from '../../../src/lock/slot.ts';
import { richHistory, runStep } from '../reference/histories.ts';
import type { OpWords } from '../op-words.ts';
import { SlotRig } from '../slot-rig.ts';

const RUNS = Math.ceil(Number(process.env['HOLDFAST_MODEL_RUNS'] ?? 1_500) / 3);
const WALL = 1_766_000_000_123;

interface Seen {
  readonly kind: TrailKind;
  readonly number: number;
  readonly isUnfinished: boolean;
  readonly fencingToken: number;
  readonly heldMs: number;
  readonly why: TrailWhy;
  /** Key, owner, principal, session, reason, by and address. */
  readonly texts: readonly string[];
}

function seenIn(record: TrailRecord): Seen {
  const { kind, number, isUnfinished, fencingToken, heldMs, why } = record;
  const texts: string[] = [];
  let at = record.keyAt;
  for (const length of [
    record.keyLength,
    record.ownerLength,
    record.principalLength,
    record.sessionLength,
    record.reasonLength,
    record.byLength,
    record.addressLength,
  ]) {
    texts.push(Buffer.from(record.bytes.subarray(at, at + length)).toString('latin1'));
    at += length;
  }
  return {
    kind,
    number,
    isUnfinished,
    fencingToken,
    heldMs,
    why,
    texts: kind === TrailKind.none ? [] : texts,
  };
}

/** Takes all pending entries. */
function takeAll(trail: TrailWriter, now = 0): Seen[] {
  const seen: Seen[] = [];
  for (let entry = trail.take(WALL, now); entry !== undefined; entry = trail.take(WALL, now))
    readTrail(entry, (record) => {
      expect(record.timeMs).toBe(WALL);
      seen.push(seenIn(record));
    });
  return seen;
}

/** The holders that clients see, by fencing token. */
function holdersIn(slot: Slot): Map<number, string> {
  const { claims } = slot;
  const text = (at: number, length: number): string =>
    Buffer.from(claims.bytes).toString('latin1', at, at + length);
  const rows = [...heldLocks(slot)].flatMap((lock) => [...holdersOf(slot, lock)]);
  return new Map(
    rows.map((row) => [
      claims.fencingToken(row),
      [
        text(claims.keyAt(row), claims.keyLength(row)),
        text(claims.ownerAt(row), claims.ownerLength(row)),
        text(claims.principalAt(row), claims.principalLength(row)),
      ].join('|'),
    ]),
  );
}

const ENDS: readonly TrailKind[] = [TrailKind.released, TrailKind.expired, TrailKind.forced];

it('has a record for every effect, and yields the same holders as the state', async () => {
  await fc.assert(
    fc.property(richHistory(true), (history) => {
      const trail = new TrailWriter();
      const rig = new SlotRig(1_000, undefined, trail);
      const held = new Map<number, string>();
      let last = 0;
      let isUnfinished = false;
      for (const step of history) {
        runStep(rig, step);
        for (const record of takeAll(trail, rig.now)) {
          expect(record.number).toBe(isUnfinished ? last : last + 1);
          last = record.number;
          isUnfinished = record.isUnfinished;
          if (record.kind === TrailKind.granted)
            held.set(record.fencingToken, record.texts.slice(0, 3).join('|'));
          if (ENDS.includes(record.kind)) expect(held.delete(record.fencingToken)).toBe(true);
        }
        expect(last).toBe(rig.slot.counter);
        expect(held).toEqual(holdersIn(rig.slot));
      }
    }),
    { numRuns: RUNS },
  );
});

describe('the content of a record', () => {
  const setUp = () => {
    const trail = new TrailWriter();
    const rig = new SlotRig(1_000, undefined, trail);
    const after = (words: OpWords, waitMs = 0): Seen[] => {
      rig.trip();
      rig.now += waitMs;
      rig.run(words);
      return takeAll(trail, rig.now);
    };
    return { trail, rig, after };
  };
  const acquire: OpWords = { kind: 'acquire', name: 'a', token: 'uuid:1', owner: 'me', principal: 'ci' };

  it("a release: how long the claim was held, and the client's address", () => {
    const { after } = setUp();
    after(acquire);
    const release = { kind: 'release', name: 'a', token: 'uuid:1', principal: 'ci' } as const;
    const [record] = after({ ...release, address: '7f000001' }, 500);
    expect(record).toMatchObject({ kind: TrailKind.released, fencingToken: 1, heldMs: 500 });
    expect(record.texts).toEqual(['a', 'me', 'ci', '', '', '', '\x7f\0\0\x01']);
  });

  it('has the hold time of a claim during which the clock wrapped around', () => {
    const { rig, after } = setUp();
    rig.now = 10 * 2 ** 32 - 200;
    after(acquire);
    const [record] = after({ kind: 'release', name: 'a', token: 'uuid:1', principal: 'ci' }, 500);
    expect(record.heldMs).toBe(500);
  });

  it('has no hold time for a claim that an earlier owner granted', () => {
    const { rig, after } = setUp();
    after(acquire);
    rig.takeOver();
    const [record] = after({ kind: 'release', name: 'a', token: 'uuid:1', principal: 'ci' }, 500);
    expect(record.heldMs).toBe(-1);
  });

  it('a forced release: one record per holder with principal and reason, then the next grant', () => {
    const { after } = setUp();
    after({ kind: 'acquire', name: 'a', token: 'uuid:1', mode: 'shared' });
    after({ kind: 'acquire', name: 'a', token: 'uuid:2', mode: 'shared' });
    after({ kind: 'acquire', name: 'a', token: 'uuid:3', waitMs: 60_000, connection: 1, attempt: 1 });
    const seen = after({ kind: 'force', name: 'a', principal: 'ops', metadata: 'stuck' });
    expect(
      seen.map(({ kind, number, fencingToken, texts }) => [kind, number, fencingToken, texts[4], texts[5]]),
    ).toEqual([
      [TrailKind.forced, 4, 1, 'stuck', 'ops'],
      [TrailKind.forced, 4, 2, 'stuck', 'ops'],
      [TrailKind.granted, 5, 5, '', ''],
    ]);
    expect(seen[2].why).toBe(TrailWhy.waited);
  });

  it('a claim of a session: the id of the session', () => {
    const { after } = setUp();
    const ofSession = { session: 'a session of 22 letters', name: 'team\0c' } as const;
    const [, granted] = after({ ...acquire, ...ofSession, flags: ['newStub'] });
    expect(granted.texts[3]).toBe('a session of 22 letters');
    const [, ended] = [{}, ...after({ kind: 'stubEnd', ...ofSession, principal: 'ci' })] as Seen[];
    expect(ended).toMatchObject({ kind: TrailKind.released, why: TrailWhy.session });
  });
});

it('spreads the records of one huge effect over entries, in order', () => {
  const trail = new TrailWriter();
  const rig = new SlotRig(1_000, undefined, trail);
  const count = Math.ceil(LIMITS.trailEntryBytesMax / 512);
  const owner = 'o'.repeat(256);
  const name = 'n'.repeat(300);
  for (let i = 0; i < count; i++)
    rig.run({ kind: 'acquire', name, token: `uuid:${i}`, owner, mode: 'shared' });
  takeAll(trail);
  rig.run({ kind: 'force', name });
  expect(trail.isBehind).toBe(true);
  const first = trail.take(WALL, 0)!;
  expect(first.length).toBeGreaterThanOrEqual(LIMITS.trailEntryBytesMax);
  // The remaining records need a commit of their own, even if no further op arrives.
  expect(trail.isBehind).toBe(true);
  const seen: Seen[] = [];
  readTrail(first, (record) => seen.push(seenIn(record)));
  seen.push(...takeAll(trail));
  expect(trail.isBehind).toBe(false);
  expect(seen).toHaveLength(count);
  expect(seen.map(({ isUnfinished }) => isUnfinished)).toEqual(seen.map((_, i) => i < count - 1));
});

it('rejects bytes that are not an entry, and never reads past their end', async () => {
  const trail = new TrailWriter();
  const rig = new SlotRig(1_000, undefined, trail);
  rig.run({ kind: 'acquire', name: 'a', token: 'uuid:1', mode: 'semaphore', limit: 3, owner: 'me' });
  const entry = trail.take(WALL, 0)!.slice();
  await fc.assert(
    fc.property(fc.nat(entry.length - 1), fc.nat(255), fc.nat(entry.length), (at, byte, length) => {
      const broken = entry.slice(0, length);
      if (at < length) broken[at] = byte;
      try {
        readTrail(broken, (record) => {
          if (record.kind !== TrailKind.none) expect(record.keyAt).toBeLessThan(broken.length);
        });
      } catch (error) {
        expect(error).toBeInstanceOf(JournalError);
      }
    }),
  );
  expect(() => readTrail(Uint8Array.of(2), () => {})).toThrow('version 2');
});
