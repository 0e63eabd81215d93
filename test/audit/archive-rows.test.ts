import * as fc from 'fast-check';
import { expect, it, vi } from 'vitest';
import { readArchived } from '../../src/audit/archive/postgres/rows.ts';
import { CopyingChain } from '../../harness/copying-chain.ts';
import { textOf } from '../../harness/servers/audit-events.ts';
import { WALL } from './entries.ts';
import { randomTrail } from './random-trail.ts';

const chain = new CopyingChain({ cluster: '0123456789abcdef', secret: '00ff' }, new Map());
const TEXTS = (await randomTrail(1, WALL)).flatMap(([shard, entry]) => chain.add(shard, entry).map(textOf));

/** With a leading space, only `JSON.parse` can read it. */
function parsed(text: string): object | undefined {
  const event = readArchived(` ${text}`);
  return event && { ...event, text };
}

it('reads events without JSON.parse, unless they have escapes', ({ onTestFinished }) => {
  const expected = TEXTS.map(parsed);
  const parse = vi.spyOn(JSON, 'parse');
  onTestFinished(() => parse.mockRestore());
  const events = TEXTS.map(readArchived);
  expect(parse).toHaveBeenCalledTimes(TEXTS.filter((text) => text.includes('\\')).length);
  expect(events).toEqual(expected);
  expect(events).not.toContain(undefined);
});

it('reads a damaged event as JSON.parse does', async () => {
  const insertion = fc.constantFrom(
    '',
    '"',
    '\\',
    '\n',
    '0',
    '/',
    '}',
    ',"lock":"x"',
    ',"by":7',
    '9999999999',
  );
  await fc.assert(
    fc.property(fc.constantFrom(...TEXTS), fc.nat(), fc.nat(3), insertion, (whole, at, cut, inserted) => {
      const from = at % (whole.length + 1);
      const text = whole.slice(0, from) + inserted + whole.slice(from + cut);
      expect(readArchived(text)).toEqual(parsed(text));
    }),
    { numRuns: 5_000 },
  );
});
