/** These tests don't turn the checks on themselves, so they also show that unit tests have them. */
import { readdirSync, readFileSync } from 'node:fs';
import { describe, expect, it } from 'vitest';
import { Arena } from '../../../src/lock/table/arena.ts';
import { ClaimTable } from '../../../src/lock/table/claim-table.ts';
import { setOptions } from '../../../src/lock/table/row-options.ts';
import { arm, disarm } from '../../../src/lock/table/rows.ts';
import { copyWords } from '../../../src/platform/byte-ranges.ts';
import { fields, source } from './table-rig.ts';

/** Two adjacent rows. The first one has strings of `bytes` bytes. */
function twoRows(bytes = 16) {
  const arena = new Arena();
  const claims = new ClaimTable(arena);
  claims.insert(source(fields('before the index')), 9, 1_000);
  const row = claims.insert(source(fields('k', { token: 't'.repeat(bytes - 1) })), 1, 1_000);
  const next = claims.insert(source(fields('next', { metadata: 'some metadata' })), 2, 1_000);
  return { arena, claims, row, next };
}

const outside = new DataView(new ArrayBuffer(256));

describe('the checks of an arena', () => {
  it('find a double free', () => {
    const { arena, claims, row, next } = twoRows();
    claims.remove(row);
    expect(() => claims.remove(row)).toThrow('of the freed row');
    expect(() => arena.freeBlock(row)).toThrow('double free of the row');
    const metadata = claims.metadataAt(next) / 8;
    claims.setMetadata(next, new Uint8Array(0), 0, 0);
    expect(() => arena.freeMetadataBlock(metadata, 1)).toThrow('double free');
  });

  it('find the use of a freed row, but leave its timer and its id usable', () => {
    const { arena, claims, row } = twoRows();
    const keyAt = claims.keyAt(row);
    claims.remove(row);
    for (const use of [
      () => claims.ttlMs(row),
      () => claims.setFlags(row, 0),
      () => claims.setListener(row, 0, 1),
      () => arena.fencingToken(row),
      () => arm(arena, row, 1, 2),
      () => disarm(arena, row),
    ])
      expect(use).toThrow('of the freed row');
    expect(() => copyWords(arena.view, keyAt, 4, outside, 0)).toThrow('outside a row');
    claims.setTimerAt(row, 5);
    expect([claims.timerAt(row), claims.exists(row), claims.hasNumber(row, 1)]).toEqual([5, false, false]);
  });

  it("find an id that is not the start of a row, or is another table's", () => {
    const { arena, claims, row } = twoRows();
    for (const wrong of [row + 1, -1, 2 ** 20, undefined as never])
      expect(() => claims.ttlMs(wrong)).toThrow('where no row begins');
    expect(() => claims.setTtlMs(0, 1)).toThrow('where no row begins');
    expect(() => arena.setTimerAt(row + 1, 1)).toThrow('where no row begins');
    expect(() => new ClaimTable(arena).fencingToken(row)).toThrow('belongs to another table');
    expect(() => new ClaimTable(arena).remove(row)).toThrow('belongs to another table');
  });

  it.each([13, 14, 15, 16])('find an access that is one byte outside strings of %i bytes', (bytes) => {
    const { arena, claims, row } = twoRows(bytes);
    const keyAt = claims.keyAt(row);
    copyWords(arena.view, keyAt, bytes, outside, 0);
    expect(() => copyWords(arena.view, keyAt, bytes + 1, outside, 0)).toThrow('outside a row');
    expect(() => copyWords(outside, 0, bytes + 1, arena.view, keyAt)).toThrow('outside a row');
    expect(() => copyWords(arena.view, keyAt - 1, bytes, outside, 0)).toThrow('outside a row');
    expect(() => setOptions(arena, row, 2, 0, 0)).toThrow('outside a row');
  });

  it('stay on after the arena has grown or released its memory', () => {
    const claims = new ClaimTable();
    const rows = Array.from({ length: 12_000 }, (_, i) => claims.insert(source(fields(`k${i}`)), i + 1, 1));
    expect(() => claims.arena.view.getInt32(claims.keyAt(rows[0]) - 4)).toThrow('outside a row');
    for (const row of rows) claims.remove(row);
    expect(claims.arena.base).toBeGreaterThan(0);
    const row = claims.insert(source(fields('k')), 1, 1);
    expect(claims.ttlMs(row)).toBe(1);
    expect(() => claims.ttlMs(rows[0])).toThrow('where no row begins');
  });

  it('see every field that code outside lock/table/ reads, because it uses accessors', () => {
    const sources = new URL('../../../src/', import.meta.url);
    const withOffsets = readdirSync(sources, { recursive: true, encoding: 'utf8' })
      .filter((file) => file.endsWith('.ts') && !/^lock.table/.test(file))
      .filter((file) => /row-layout\.ts'|\b(f64|u32)\[/.test(readFileSync(new URL(file, sources), 'utf8')));
    expect(withOffsets).toEqual([]);
  });
});
