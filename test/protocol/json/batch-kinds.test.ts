import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { LIMITS } from '../../../src/platform/limits.ts';
import { kindsOfBatch } from '../../../src/protocol/json/batch-kinds.ts';
import { JSON_OPS } from '../../../src/protocol/json/fields.ts';

const space = fc.constantFrom('', '', ' ', '\r\n\t');
const escaped = (text: string) => text.replace(/./g, (one) => `\\u00${one.charCodeAt(0).toString(16)}`);
const spelled = (text: string) => fc.constantFrom(text, text, escaped(text)).map((one) => `"${one}"`);
const field = (name: string, value: fc.Arbitrary<string>) =>
  fc.tuple(space, spelled(name), space, fc.constant(':'), space, value, space).map((parts) => parts.join(''));
const objectOf = (...fields: fc.Arbitrary<string>[]) =>
  fc
    .tuple(...fields)
    .chain((all) => fc.shuffledSubarray(all, { minLength: all.length }).map((some) => `{${some.join()}}`));

const opName = fc.constantFrom(...JSON_OPS.keys()).chain(spelled);
/** Values that look like parts of a batch. */
const decoy = fc.oneof(
  fc.json(),
  fc.constantFrom(
    '{"op":"renew"}',
    '{"ops":[{"op":"get"}]}',
    '"\\"op\\":\\"renew"',
    '"\\\\"',
    '"op"',
    '"}]"',
  ),
);
const item = fc.oneof(
  objectOf(field('op', opName), field('name', decoy), field('metadata', decoy)),
  objectOf(field('op', opName), field('op', opName)),
);
const ops = field(
  'ops',
  fc.array(item).map((items) => `[${items.join()}]`),
);
const batch = fc.oneof(objectOf(ops, field('atomic', decoy)), objectOf(ops, ops));

test('finds the same kinds as a parser, however the batch is spelled', async () => {
  await fc.assert(
    fc.asyncProperty(batch, async (json) => {
      const parsed = JSON.parse(json) as { ops: { op: string }[] };
      expect(kindsOfBatch(Buffer.from(json))).toEqual(parsed.ops.map(({ op }) => JSON_OPS.get(op)));
    }),
    { numRuns: 500 },
  );
});

test('returns a list of kinds for a damaged batch', async () => {
  await fc.assert(
    fc.asyncProperty(
      batch,
      fc.nat(),
      fc.constantFrom('', '"', '\\', '{', ']', ':'),
      async (json, at, byte) => {
        const damaged = json.slice(0, at % json.length) + byte + json.slice((at % json.length) + 1);
        for (const kind of kindsOfBatch(Buffer.from(damaged)))
          expect([0, ...JSON_OPS.values()]).toContain(kind);
      },
    ),
    { numRuns: 500 },
  );
});

test('counts one item more than is allowed', () => {
  const json = JSON.stringify({ ops: Array.from({ length: 5 * LIMITS.batchOpsMax }, () => ({})) });
  expect(kindsOfBatch(Buffer.from(json))).toHaveLength(LIMITS.batchOpsMax + 1);
});
