import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { parseDuration } from '../../../src/platform/duration.ts';
import { printable, quoted, showDuration } from '../../../src/cli/client/text.ts';

describe('durations', () => {
  it.each([
    ['0', 0],
    ['30', 30_000],
    ['1.5', 1_500],
    ['500ms', 500],
    ['1m30s', 90_000],
    ['1.5h', 5_400_000],
    ['1d', 86_400_000],
  ])('%s', (text, ms) => expect(parseDuration(text)).toBe(ms));

  it.each(['', 's', '-1', '1 m', '1x', '1m30', 'm1', '1e3', '0x10', '1..5s', '٣s', '1s '])(
    'rejects %j',
    (text) => expect(parseDuration(text)).toBeUndefined(),
  );

  it('parses its own output, to the precision of the two largest units', async () => {
    await fc.assert(
      fc.property(fc.integer({ min: 1_000, max: 10 ** 9 }), (ms) => {
        const shown = parseDuration(showDuration(ms))!;
        expect(Math.abs(shown - ms)).toBeLessThan(Math.max(1_000, ms / 24));
      }),
    );
  });
});

describe('user text', () => {
  it('is escaped for terminals, and stays readable', async () => {
    expect(printable('größe 😀\u001b[2J\n')).toBe('größe 😀\\u001b[2J\\u000a');
    expect(printable('\ufeff4711')).toBe('\\ufeff4711');
    expect(quoted('a"\u202e')).toBe('"a\\"\\u202e"');
    await fc.assert(
      fc.property(fc.string({ unit: 'binary' }), (text) => {
        expect(printable(text)).not.toMatch(/[\p{Cc}\u2028-\u202e\u2066-\u2069]/u);
      }),
    );
  });
});
