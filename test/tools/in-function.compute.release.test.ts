/** Tests the build step that moves the code of a module into a function. */
import { expect, it } from 'vitest';
import { inFunction } from '../../tools/in-function.js';

const MODULE = `// The first line has no code.
import { basename as base } from 'node:path'; var SUFFIX = '.js'; function nameOf(path) {
  return base(path, SUFFIX) + sep; } import {
  sep } from 'node:path'; let calls = 0; const count = () => ++calls;
export { nameOf as default, nameOf, count, sep };
//# sourceMappingURL=module.js.map`;

const load = (code: string): Promise<Record<string, any>> =>
  import(/* @vite-ignore */ `data:text/javascript;base64,${btoa(code)}`);

it('keeps imports and exports, wherever they are', async () => {
  const { default: first, nameOf, count, sep } = await load(inFunction('module.js', MODULE));
  expect(first).toBe(nameOf);
  expect([nameOf('a/b.js'), count(), count()]).toEqual([`b${sep}`, 1, 2]);
});

it('keeps the line and column of all code, and the source map at the end', () => {
  const positionOf = (code: string, text: string): number[] => {
    const lines = code.slice(0, code.indexOf(text)).split('\n');
    return [lines.length, lines.at(-1)!.length];
  };
  const moved = inFunction('module.js', MODULE);
  for (const text of ['var SUFFIX', 'return base', 'let calls'])
    expect(positionOf(moved, text)).toEqual(positionOf(MODULE, text));
  expect(moved.split('\n').at(-1)).toBe('//# sourceMappingURL=module.js.map');
});

it.each(['calls++', 'calls = 1'])('rejects an export that changes by %s', (change) => {
  const code = `\nlet calls = 0; const count = () => ${change}; export { calls, count };`;
  expect(() => inFunction('module.js', code)).toThrow('module.js: calls is exported');
});
