/** A new kind of store must need no change outside src/storage, apart from its settings. */
import { expect, it } from 'vitest';
import { filesOf, parseSource, textOf } from '../layout/tree.ts';

/** The console gets only the engine's name from the API, and uses it to choose a label. */
const MAY_KNOW_ENGINES = /^src\/(storage|platform\/config|console)\//;

it.each([
  ['compares the name of an engine', /engine [!=]== '|switch \([\w.]*engine\)/],
  ['imports the etcd engine', /storage\/etcd\//],
])('no other module %s', (_, pattern) => {
  const files = filesOf().filter((path) => /^src\/.*\.tsx?$/.test(path) && !MAY_KNOW_ENGINES.test(path));
  expect(files.filter((path) => pattern.test(textOf(path)))).toEqual([]);
});

it('no thread of the server imports the maintenance code', () => {
  const reached = new Set([
    'src/cli/serve.ts',
    'src/main.ts',
    'src/worker/thread.ts',
    'src/storage/keeper/thread.ts',
    'src/audit/thread.ts',
  ]);
  for (const path of reached) for (const to of parseSource(path, textOf(path)).imports) reached.add(to);
  expect(reached).toContain('src/storage/etcd/store.ts');
  expect([...reached].filter((path) => /^src\/storage\/.*maintenance/.test(path))).toEqual([]);
});
