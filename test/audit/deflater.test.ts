import { inflateRawSync } from 'node:zlib';
import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { Chain } from '../../src/audit/chain.ts';
import { Field } from '../../src/audit/event-writer.ts';
import { Deflater, DICTIONARY } from '../../src/audit/log/deflater.ts';
import { PendingEvents } from '../../src/audit/log/pending-events.ts';
import { LIMITS } from '../../src/platform/limits.ts';
import { SLOT } from '../lock/op-words.ts';
import { Entries, WALL } from './entries.ts';
import { randomTrail } from './random-trail.ts';

type Fields = readonly (readonly [field: Field, text: string])[];

/** All blocks use one deflater, as the groups of a slot do. */
const deflater = new Deflater();
const inflate = (block: Buffer): Buffer => inflateRawSync(block, { dictionary: DICTIONARY });

function expectRoundTrip(lines: readonly Fields[]): void {
  deflater.begin('1 ');
  const texts = lines.map((line) => {
    let text = '';
    const fieldStarts = Int32Array.of(0, ...line.map(([, part]) => (text += part).length));
    const view = new DataView(new Uint8Array(Buffer.from(text, 'latin1')).buffer);
    deflater.add({
      view,
      fieldCount: line.length,
      fields: Uint8Array.from(line, ([field]) => field),
      fieldStarts,
    });
    return text;
  });
  expect(inflate(deflater.end()).toString('latin1')).toBe(['1 ', ...texts].join('\n'));
}

it('writes blocks that zlib inflates to the same lines', async () => {
  const text = fc
    .tuple(fc.constantFrom('', ',"place":0,"lock":"', ',"ttlMs":30000'), fc.nat(300), fc.uint8Array())
    .map(([start, length, end]) => start + 'abcde'.repeat(60).slice(0, length) + String.fromCharCode(...end));
  const line = fc.uniqueArray(fc.tuple(fc.constantFrom(...Object.values(Field)), text), {
    selector: ([field]) => field,
  });
  await fc.assert(fc.property(fc.array(line), expectRoundTrip), { numRuns: 200 });
});

it('encodes every length of a match, and distances up to and beyond the window', () => {
  expectRoundTrip(Array.from({ length: 300 }, (_, length) => [[Field.lock, 'x'.repeat(length)]]));
  for (let power = 8; power <= 32_768; power *= 2)
    for (const distance of [power - 1, power, power + 1, 1.5 * power, 1.5 * power + 1])
      expectRoundTrip([
        [
          [Field.lock, 'name'],
          [Field.owner, '\xff'.repeat(distance - 5)],
        ],
        [[Field.lock, 'name']],
      ]);
});

it('is used only while the log is busy, and shrinks regular events to less than a fifth', () => {
  const entries = new Entries();
  const trail = Array.from({ length: 30 }, (_, i) => ({
    name: `order-${i * 7_919}`,
    token: `uuid:${i}`,
  })).flatMap((claim) => [
    entries.run({ kind: 'acquire', ...claim }),
    entries.run({ kind: 'release', ...claim }),
  ]);
  const pending = new PendingEvents();
  // The rate of one group selects the compression of the next.
  const [quiet, , busy, quietAgain] = [0, 1, 2 * LIMITS.auditGroupMs, 3 * LIMITS.auditGroupMs].map((now) => {
    const chain = new Chain({ cluster: 'c', secret: 's' }, new Map());
    for (const entry of trail) chain.stream('s0', entry, { append: (event) => pending.add(event) });
    return pending.take(now).slots.get(SLOT)!;
  });
  expect(inflate(busy).toString()).toBe(inflate(quiet).toString());
  expect(busy.length).toBeGreaterThan(quiet.length);
  expect(busy.length).toBeLessThan(inflate(busy).length / 5);
  expect(quietAgain).toEqual(quiet);
});

it('stores the same lines as a quiet log, also when buckets overflow', async () => {
  const trail = await randomTrail(1, WALL);
  const pending = new PendingEvents();
  const [quiet, , busy] = [0, 1, 2].map((now) => {
    for (let copy = 0; copy < 3; copy++) {
      const chain = new Chain({ cluster: 'c', secret: 's' }, new Map());
      for (const [shard, entry] of trail)
        chain.stream(shard, entry, { append: (event) => pending.add(event) });
    }
    return [...pending.take(now).slots.values()].map((block) => inflate(block).toString());
  });
  expect(quiet[0].length).toBeGreaterThan(200_000);
  expect(busy).toEqual(quiet);
});
