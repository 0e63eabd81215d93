/** The text of each mutation and mark is still in the source, exactly once, and `npm run ci:full` runs its test. */
import { globSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { expect, test } from 'vitest';
import { ROOT } from '../../harness/servers/holdfast.ts';
import { KEPT_SEEDS } from '../sim/kept/kept-seeds.ts';
import { marked } from '../sim/kept/marks.ts';
import { mutated } from '../sim/mutations/mutation.ts';
import { MUTATIONS } from '../sim/mutations/mutations.ts';
import { filesOf } from '../sim/mutations/named-tests.ts';
import { storyMutations } from '../sim/mutations/stories.ts';

const read = (path: string): string => readFileSync(join(ROOT, path), 'utf8');

/** A test file may import its tests from files in its folder. */
const suitesBeside = (path: string): string[] =>
  globSync(`${dirname(path)}/**/*.ts`, { cwd: ROOT }).filter((one) => !one.endsWith('.test.ts'));

test.each(MUTATIONS)('the mutation "$name" still fits the code and the tests', (mutation) => {
  const original = read(mutation.file);
  expect(mutated(original, mutation)).not.toBe(original);
  if (!('tests' in mutation)) return;
  const { tests, title } = mutation;
  const files = filesOf(mutation);
  expect(files, `ci:full runs no test file named ${tests}`).not.toEqual([]);
  if (title === undefined) return;
  const hasTitle = [...files, ...suitesBeside(files[0])].some((path) => read(path).includes(title));
  expect(hasTitle, `${tests} has no test "${title}"`).toBe(true);
});

test('every story names a mutation that exists', () => {
  expect(storyMutations()).not.toEqual([]);
});

test.each(KEPT_SEEDS)('the mark of the kept seed "$title" still fits the code', ({ title, reaches }) => {
  expect(() => marked(read(reaches.file), title, reaches)).not.toThrow();
});
