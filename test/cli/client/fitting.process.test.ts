import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { fitted, widthOf } from '../../../src/cli/client/fitting.ts';
import { printable } from '../../../src/cli/client/text.ts';

const HEADER = ['NAME', 'MODE', 'OWNER', 'WAITING'];
const LAYOUT = { text: ['NAME', 'OWNER'], optional: ['MODE'] };
const ROWS = [HEADER, ['customers/eu-west/4711', 'exclusive', 'web-1', '3'], ['注文', 'shared', '', '0']];

it.each([
  ['plain', 5],
  ['注文-1', 6],
  ['한글', 4],
  ['e\u0301', 1],
  ['😀', 2],
  ['🇩🇪', 2],
  ['❤\ufe0f', 2],
])('%s is %i cells wide', (text, width) => expect(widthOf(text)).toBe(width));

it('shortens text first, and then leaves out optional columns', () => {
  expect(fitted(ROWS, LAYOUT, 80)[1]).toBe('customers/eu-west/4711  exclusive  web-1  3');
  expect(fitted(ROWS, LAYOUT, 42)).toEqual([
    'NAME             MODE       OWNER  WAITING',
    'custome…st/4711  exclusive  web-1  3',
    '注文             shared            0',
  ]);
  expect(fitted(ROWS, LAYOUT, 38)[1]).toBe('customers/eu-west/4711  web-1  3');
});

it('fits any cells into any width, and splits no character', async () => {
  const cell = fc
    .oneof(fc.string({ unit: 'binary', maxLength: 60 }), fc.string({ unit: 'grapheme' }))
    .map(printable);
  await fc.assert(
    fc.property(
      fc.array(fc.tuple(cell, cell, cell, cell)),
      fc.integer({ min: 1, max: 200 }),
      (rows, width) => {
        for (const line of fitted([HEADER, ...rows], LAYOUT, width)) {
          expect(widthOf(line)).toBeLessThanOrEqual(width);
          expect(line).not.toMatch(/\p{Cs}/u);
        }
      },
    ),
  );
});
