/** Random trail entries with every kind of record and member, and with gaps, repeats and moves. */
import * as fc from 'fast-check';
import { ByteWriter } from '../../src/lock/journal/codec.ts';
import { TRAIL_VERSION, TrailFlag, TrailKind, TrailMore, TrailWhy } from '../../src/lock/journal/trail.ts';
import { Mode } from '../../src/platform/op.ts';

export const TRAIL_SLOTS = [0, 7, 4_095, 65_535];

const text = fc.oneof(
  fc.constantFrom('ci', 'billing', 'Zoë "\\', '\u0001'.repeat(64)),
  fc.string({ unit: 'grapheme-composite', minLength: 1, maxLength: 8 }),
);
const optional = fc.oneof(fc.constant(''), text);
const record = fc.record({
  kind: fc.nat(TrailKind.downgraded),
  slot: fc.constantFrom(...TRAIL_SLOTS),
  step: fc.constantFrom(1, 1, 1, 1, 1, 0, 0, -1, 2, 2 ** 40),
  isUnfinished: fc.boolean(),
  mode: fc.nat(Mode.semaphore),
  hasPermits: fc.boolean(),
  why: fc.nat(TrailWhy.expired),
  value: fc.oneof(fc.nat(2), fc.nat(100_000)),
  namespace: fc.constantFrom('', '', 't\0', 'tenant\0'),
  strings: fc.tuple(text, optional, optional, optional, optional, optional),
  address: fc.constantFrom(
    '',
    '7f000001',
    '0a00ff02',
    `${'0'.repeat(20)}ffff0a000003`,
    `20010db8${'0'.repeat(23)}1`,
  ),
});
type Fields = typeof record extends fc.Arbitrary<infer Value> ? Value : never;

export async function randomTrail(
  seed: number,
  fromMs: number,
): Promise<[shard: string, entry: Uint8Array][]> {
  const numbers = new Map<number, number>();
  return (await fc.sample(fc.array(record), { seed, numRuns: 300 })).map((records, i) => {
    const out = new ByteWriter(new Uint8Array(16_384), 0);
    out.u8(TRAIL_VERSION);
    for (const word of [fromMs + i, (fromMs + i) / 2 ** 32, 90_000]) out.u32(word);
    for (const fields of records) {
      const number = Math.max(1, (numbers.get(fields.slot) ?? 0) + fields.step);
      numbers.set(fields.slot, number);
      write(out, number, {
        ...fields,
        hasPermits: fields.hasPermits && fields.mode === Mode.semaphore,
      });
    }
    return [`s${(i >> 4) % 2}`, out.bytes.slice(0, out.at)];
  });
}

function write(out: ByteWriter, number: number, fields: Fields): void {
  const { kind, mode, why, hasPermits } = fields;
  const strings = fields.strings.map((one, i) => Buffer.from(i === 0 ? fields.namespace + one : one));
  strings.push(Buffer.from(fields.address, 'hex'));
  const [key, owner, principal, session, reason, by, address] = strings.map(({ length }) => length);
  out.u8(
    kind |
      (fields.isUnfinished ? TrailFlag.unfinished : 0) |
      (owner && TrailFlag.owner) |
      (principal && TrailFlag.principal),
  );
  out.varint(fields.slot);
  out.varint(number);
  if (kind === TrailKind.none) return;
  const permits = hasPermits ? 2 : 0;
  const present = Object.entries({ permits, why, session, reason, by, address }).filter(
    ([, value]) => value > 0,
  );
  out.u8(present.reduce((flags, [name]) => flags | TrailMore[name as keyof typeof TrailMore], mode));
  // At any other distance, a session's random labels could be dropped as those that earlier versions damaged.
  out.varint(kind === TrailKind.sessionEnded ? 0 : Math.min(number - 1, 3));
  out.varint(fields.value);
  // All of these are below 128, where a varint and a byte are the same.
  for (const value of [key, owner, principal, mode === Mode.semaphore ? 5 : 0]) if (value > 0) out.u8(value);
  for (const [, value] of present) out.u8(value);
  for (const bytes of strings) out.copy(bytes, 0, bytes.length);
}
