/** Files of variables, as operators save them. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { checkedVariablesText, setVariables, variablesIn } from '../../../src/cli/cluster/variables.ts';
import { useFolder } from '../../folder.ts';

const CLEAN = 'A=1\n\n# a comment\n; another\n  B = "two\nlines"\nC=\'#\'\nD=long \\\n  line\nE=\n';
const path = join(useFolder(), 'holdfast.env');

function check(content: string | Uint8Array): string {
  writeFileSync(path, content);
  return checkedVariablesText(path);
}

it.each([
  ['UTF-8', CLEAN],
  ['a byte order mark', `\ufeff${CLEAN}`],
  ["Windows' line ends", CLEAN.replaceAll('\n', '\r\n')],
  ['UTF-16', Buffer.from(`\ufeff${CLEAN}`, 'utf16le')],
])('gives the clean text for %s', (_, content) => expect(check(content)).toBe(CLEAN));

it.each([
  'export KEY=secret',
  'KEY secret',
  'KEY: secret',
  '1KEY=secret',
  'MY-KEY=secret',
  '\u00a0KEY=secret',
  'KEY="secret',
  'KEY="secret" # a comment',
  '# secret \\',
])('rejects the line %j by its number, without showing it', (line) => {
  expect(() => check(`${CLEAN}${line}\nF=1\n`)).toThrow(/^(?!.*secret).*misread line 11;/);
});

it('sets variables, and keeps all other lines', async () => {
  const line = fc.constantFrom('A=1', 'AB="x\nA=2"', '# A=3', '', " B = 'y'", 'C=z\\\nz');
  await fc.assert(
    fc.asyncProperty(fc.array(line), fc.constantFrom('', '\n'), async (lines, end) => {
      writeFileSync(path, lines.join('\n') + end);
      const before = variablesIn(path);
      await setVariables(path, { A: 'new' });
      expect(variablesIn(path)).toEqual({ ...before, A: 'new' });
      const others = (text: string): string[] =>
        text.split('\n').filter((one) => !/^(A=(1|new))?$/.test(one));
      expect(others(readFileSync(path, 'utf8'))).toEqual(others(lines.join('\n')));
    }),
    { numRuns: 30 },
  );
});
