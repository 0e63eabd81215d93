import * as fc from 'fast-check';
import { afterEach, describe, expect, it, vi } from 'vitest';
import { Arena, Arenas, SLOTS_PER_ARENA } from '../../../src/lock/table/arena.ts';
import { ClaimTable } from '../../../src/lock/table/claim-table.ts';
import { setLimits } from '../../worker/rig.ts';
import { fields, find, read, source, TablePair } from './table-rig.ts';

/** Adds the locks `key <from>` to `key <to - 1>`, and returns their rows. */
function fill(claims: ClaimTable, from: number, to: number): number[] {
  return Array.from({ length: to - from }, (_, i) =>
    claims.insert(source(fields(`key ${from + i}`)), from + i + 1, 1_000),
  );
}

afterEach(() => void vi.unstubAllGlobals());

describe('an arena', () => {
  it('uses no memory for an empty table, and little for one claim', () => {
    const tables = [new ClaimTable(), new ClaimTable()];
    expect(tables[0].bytes.buffer).toBe(tables[1].bytes.buffer);
    expect(find(tables[0], 'k')).toBe(0);
    tables[0].insert(source(fields('k')), 1, 1_000);
    expect(tables[0].bytes.length).toBeLessThanOrEqual(1_024);
    expect(find(tables[1], 'k')).toBe(0);
  });

  it('uses less than 150 bytes per plain claim plus its name, including index and timer', () => {
    const timerBytes = 12;
    let worst = 0;
    for (let count = 2_000; count <= 4_000; count += 100) {
      const claims = new ClaimTable();
      for (let i = 0; i < count; i++) {
        const made = { ...source(fields(String(i).padStart(16, '0'))), tokenAt: 0, tokenLength: 16 };
        claims.insert(made, i + 1, 30_000);
      }
      worst = Math.max(worst, claims.arena.usedBytes / count - 16 + timerBytes);
    }
    expect(worst).toBeLessThan(150);
    expect(worst).toBeGreaterThan(64 + 16);
  });

  it('is not copied again once it is larger than 4 MiB', () => {
    const claims = new ClaimTable();
    const rows = fill(claims, 0, 50_000);
    const { bytes } = claims;
    expect(claims.arena.usedBytes).toBeGreaterThan(2 ** 22);
    expect(bytes.length).toBe(2 ** 29);
    const all = [...rows, ...fill(claims, 50_000, 100_000)];
    expect(claims.bytes === bytes).toBe(true);
    expect(all.every((row, i) => find(claims, `key ${i}`) === row)).toBe(true);
  });

  it('takes less address space if the system limits it, and says when it has none', () => {
    const limited = new Proxy(ArrayBuffer, {
      construct(target, [bytes]: [number]) {
        if (bytes > 2 ** 23) throw new RangeError('Array buffer allocation failed');
        return new target(bytes);
      },
    });
    vi.stubGlobal('ArrayBuffer', limited);
    const claims = new ClaimTable();
    fill(claims, 0, 50_000);
    expect(claims.bytes.length).toBe(2 ** 23);
    expect(() => fill(claims, 50_000, 100_000)).toThrow(/no memory for \d+ bytes of locks/);
  });

  it('releases its memory when it was large and has become empty', () => {
    const claims = new ClaimTable();
    for (let round = 1; round <= 3; round++) {
      const rows = fill(claims, 0, 15_000);
      expect(claims.bytes.length).toBeGreaterThan(1_200_000);
      for (const row of rows) claims.remove(row);
      expect(claims.bytes.length).toBeLessThan(100);
      expect(claims.count).toBe(0);
      expect(claims.textBytes).toBe(0);
    }
  });

  it('never resolves an id from before its memory was released', () => {
    const claims = new ClaimTable();
    const old = fill(claims, 0, 15_000);
    for (const row of old) claims.remove(row);
    const rows = Array.from({ length: 1_000 }, (_, i) =>
      claims.insert(source(fields('x'.repeat(1 + (i % 90)) + i)), i + 1, 1_000),
    );
    const before = rows.map((row) => read(claims, row));
    for (const [i, row] of old.entries()) {
      expect(claims.exists(row)).toBe(false);
      expect(claims.hasNumber(row, i + 1)).toBe(false);
      expect(claims.arm(row, i + 1, 1, 1)).toBe(false);
      claims.setTimerAt(row, 99);
    }
    expect(rows.map((row) => read(claims, row))).toEqual(before);
    expect(rows.every((row) => claims.timerAt(row) === 0 && claims.freeAt(row) === Infinity)).toBe(true);
  });

  it('reuses what was freed instead of growing', () => {
    const claims = new ClaimTable();
    const insert = (i: number) => {
      const key = `key ${String(i).padStart(5 + (i % 10), '0')}`;
      return claims.insert(source(fields(key, { metadata: 'm'.repeat(i % 50) })), i + 1, 1_000);
    };
    const rows = Array.from({ length: 1_000 }, (_, i) => insert(i));
    const size = claims.arena.usedBytes;
    for (let i = 1_000; i < 21_000; i++) {
      claims.remove(rows[i % 1_000]);
      rows[i % 1_000] = insert(i % 5_000);
    }
    expect(claims.arena.usedBytes).toBeLessThan(size * 1.3);
  });

  it('uses a larger free block before it grows, and frees it in its own size class', () => {
    const claims = new ClaimTable();
    const insert = (i: number, size: number) =>
      claims.insert(source(fields(`key ${i}`, { metadata: 'm'.repeat(size) })), i, 1_000);
    let rows: number[] = [];
    const size = () => claims.arena.usedBytes;
    for (let i = 1000; size() < 20_000; i++) rows.push(insert(i, 100));
    const full = size();
    for (let round = 0; round < 20; round++) {
      // Keep the last row: the memory of an empty arena would be released.
      for (const row of rows.slice(0, -1)) claims.remove(row);
      const kept = rows[rows.length - 1];
      const metadataSize = round % 2 === 0 ? 60 : 100;
      rows = [...rows.slice(0, -1).map((_, i) => insert(2_000 + 100 * round + i, metadataSize)), kept];
    }
    expect(size()).toBe(full);
  });
});

describe('tables that share an arena', () => {
  it('do not affect each other, and reuse the memory of a disposed table', async () => {
    const step = fc.record({
      table: fc.nat(2),
      do: fc.constantFrom('insert', 'insert', 'insert', 'remove', 'metadata', 'fill', 'empty', 'dispose'),
      key: fc.nat(399),
      size: fc.nat(64),
    });
    await fc.assert(
      fc.property(fc.array(step, { maxLength: 200, size: 'max' }), (history) => {
        const arena = new Arena(3);
        const tables = [0, 1, 2].map(() => new TablePair(null, arena));
        for (const { table, do: what, key, size } of history) {
          if (what === 'dispose') tables[table].dispose();
          else tables[table].step(what, key, size);
        }
        for (const table of tables) table.compare();
        for (const table of tables) table.dispose();
        expect(arena.usedBytes).toBeLessThanOrEqual(2 ** 20);
      }),
      { numRuns: 100 },
    );
  });

  it('know which table owns a row, even after its block was reused', () => {
    const arena = new Arena();
    const [a, b] = [new ClaimTable(arena), new ClaimTable(arena)];
    const row = a.insert(source(fields('k')), 7, 1_000);
    a.setTimerAt(row, 1_234);
    a.remove(row);
    expect(arena.tableOf(row)).toBe(a.tableIndex);
    expect(b.insert(source(fields('j')), 7, 1_000)).toBe(row);
    expect([a.exists(row), a.hasNumber(row, 7), a.arm(row, 7, 1, 1)]).toEqual([false, false, false]);
    expect([b.exists(row), b.hasNumber(row, 7), arena.tableOf(row)]).toEqual([true, true, b.tableIndex]);
    expect(b.freeAt(row)).toBe(Infinity);
    expect(arena.timerAt(row)).toBe(1_234);
    const wanted = fields('k'.repeat(1_024), { owner: 'o'.repeat(256) });
    expect(read(b, b.insert(source(wanted), 8, 1_000))).toEqual(wanted);
  });

  it('are limited to the number that a row can identify', () => {
    const arena = new Arena();
    for (let i = 0; i < SLOTS_PER_ARENA; i++) expect(new ClaimTable(arena).tableIndex).toBe(i);
    expect(() => new ClaimTable(arena)).toThrow(RangeError);
  });

  it('fill one arena before the next is created', () => {
    const arenas = new Arenas();
    const tables = Array.from({ length: SLOTS_PER_ARENA + 1 }, () => new ClaimTable(arenas.next()));
    expect(tables.findIndex(({ arena }) => arena !== tables[0].arena)).toBe(SLOTS_PER_ARENA);
  });

  it('get a new arena when the current one is large', () => {
    setLimits({ arenaSharedBytesMax: 10_000 });
    const arenas = new Arenas();
    const claims = new ClaimTable(arenas.next());
    fill(claims, 0, 50);
    expect(arenas.next() === claims.arena).toBe(true);
    fill(claims, 50, 200);
    expect(arenas.next() === claims.arena).toBe(false);
  });

  it('reuse the rows and the index that another table freed', () => {
    const arena = new Arena();
    const [kept, other] = [new ClaimTable(arena), new ClaimTable(arena)];
    fill(kept, 1_000, 2_500);
    fill(other, 1_000, 2_000);
    const size = arena.usedBytes;
    other.dispose();
    expect([other.count, other.textBytes, other.rows().length]).toEqual([0, 0, 0]);
    const rows = fill(kept, 2_500, 3_600);
    expect(arena.usedBytes).toBe(size);
    expect(rows.every((row) => kept.timerAt(row) === 0)).toBe(true);
  });
});
