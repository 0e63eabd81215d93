import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import {
  CREATION_BYTES_MAX,
  creationOf,
  decodeKeyRecord,
  DETAILED_REVOCATIONS_MAX,
  encodeKeyRecord,
  type KeyRecord,
  mergeKeyRecords,
  NO_KEYS,
  RECORD_BYTES_MAX,
  revocationOf,
  type StoredKey,
  whyFull,
} from '../../../src/platform/config/access/key-record.ts';
import { LIMITS } from '../../../src/platform/limits.ts';

const BY = { principal: 'me', key: 'admin' };
const idOf = (number: number, length = 4): string => String(number).padStart(length, 'k');
const keyOf = (id: string, more: Partial<StoredKey> = {}): StoredKey => {
  const hash = `sha256:${'0'.repeat(64)}`;
  return { id, hash, principal: 'shop', namespace: 'default', rights: ['lock'], createdBy: BY, ...more };
};
const revoking = (id: string, second = 0): KeyRecord =>
  revocationOf({ id, at: new Date(second * 1_000).toISOString(), by: BY });
const mergeAll = (records: readonly KeyRecord[]): KeyRecord => records.reduce(mergeKeyRecords, NO_KEYS);
/** Faster than one merge per change. */
const union = (records: readonly KeyRecord[]): KeyRecord =>
  mergeKeyRecords(NO_KEYS, {
    keys: records.flatMap(({ keys }) => keys),
    revoked: records.flatMap(({ revoked }) => revoked),
    revocations: records.flatMap(({ revocations }) => revocations),
  });

/** Few enough ids for collisions, and enough for revocations that lose their details. */
const id = fc.nat(2 * DETAILED_REVOCATIONS_MAX).map((number) => idOf(number));
const change = fc.oneof(
  fc.tuple(id, fc.constantFrom('a', 'ü"')).map(([one, principal]) => creationOf(keyOf(one, { principal }))),
  { weight: 3, arbitrary: fc.tuple(id, fc.nat(50)).map(([one, second]) => revoking(one, second)) },
);
const record = fc.array(change, { maxLength: 250, size: 'max' }).map(union);

describe('merging', () => {
  it('is commutative, associative and idempotent, down to the bytes', async () => {
    const textOf = (...records: KeyRecord[]): string => String(encodeKeyRecord(mergeAll(records)));
    const property = fc.property(record, record, record, (a, b, c) => {
      const all = mergeAll([a, b, c]);
      expect(textOf(c, a, b)).toBe(textOf(all));
      expect(textOf(a, mergeKeyRecords(c, b))).toBe(textOf(all));
      for (const part of [a, b, c, all]) expect(mergeKeyRecords(all, part)).toBe(all);
      expect(textOf(decodeKeyRecord(encodeKeyRecord(all))!)).toBe(textOf(all));
    });
    await fc.assert(property, { numRuns: 30 });
  });

  it('loses no change and undoes no revocation, however the copies meet', async () => {
    const copy = fc.nat(2);
    const steps = fc.array(fc.tuple(copy, fc.oneof(change, copy)), { maxLength: 150, size: 'max' });
    const property = fc.property(steps, (all) => {
      const copies = [NO_KEYS, NO_KEYS, NO_KEYS];
      const [created, revoked] = [new Set<string>(), new Set<string>()];
      for (const [at, step] of all) {
        const other = typeof step === 'number' ? copies[step] : step;
        for (const key of other.keys) created.add(key.id);
        for (const one of other.revoked) revoked.add(one);
        copies[at] = mergeKeyRecords(copies[at], other);
      }
      const merged = mergeAll(copies);
      expect(new Set(merged.revoked)).toEqual(revoked);
      expect(merged.keys.map((key) => key.id)).toEqual([...created.difference(revoked)].sort());
    });
    await fc.assert(property, { numRuns: 40 });
  });
});

describe('the size', () => {
  it('leaves room to revoke every key of a full record and of a full file', () => {
    const prefixes = ['p'.repeat(LIMITS.nameBytesMax)];
    const creation = (i: number): KeyRecord => creationOf(keyOf(idOf(i, 32), { prefixes }));
    const fitting = Math.floor(CREATION_BYTES_MAX / (JSON.stringify(creation(0).keys[0]).length + 1));
    const full = union(Array.from({ length: fitting }, (_, i) => creation(i)));
    expect(whyFull(NO_KEYS, full)).toBeUndefined();
    expect(whyFull(full, creation(fitting))).toContain('revoke unused');
    expect(whyFull(full, creation(0))).toBeUndefined();

    // Each quote takes two bytes.
    const name = '"'.repeat(LIMITS.principalBytesMax);
    const details = { at: new Date(0).toISOString(), principal: name, namespace: name };
    const by = { principal: name, key: idOf(0, 32) };
    const ofFile = union(
      Array.from({ length: LIMITS.keysMax }, (_, i) =>
        revocationOf({ id: idOf(fitting + i, 32), by, ...details }),
      ),
    );
    expect(whyFull(full, ofFile)).toBeUndefined();
    expect(ofFile.revocations).toHaveLength(DETAILED_REVOCATIONS_MAX);
  });

  it('limits the number of keys', () => {
    const full = union(Array.from({ length: LIMITS.keysMax }, (_, i) => creationOf(keyOf(idOf(i)))));
    expect(whyFull(NO_KEYS, full)).toBeUndefined();
    expect(whyFull(full, creationOf(keyOf('more')))).toContain('at most 1000 keys');
  });

  it('never bars the revocation of a stored key', () => {
    const revoked = Array.from({ length: RECORD_BYTES_MAX / 32 }, (_, i) => idOf(i, 32));
    const full = union([{ ...NO_KEYS, revoked }, creationOf(keyOf('mine'))]);
    expect(whyFull(full, revoking('file'))).toContain('512 KiB');
    expect(whyFull(full, revoking('mine'))).toBeUndefined();
  });
});

it.each(['', '{', 'null', '{"keys":[{}],"revoked":[],"revocations":[]}'])('finds %j damaged', (text) => {
  expect(decodeKeyRecord(Buffer.from(text))).toBeUndefined();
});
