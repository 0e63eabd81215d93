/** Each story in test/sim/stories/ names, in its first comment, a mutation under which it fails. */
import { readdirSync, readFileSync } from 'node:fs';
import type { ByTests, Mutation } from './mutation.ts';
import { MUTATIONS } from './mutations.ts';

const FOLDER = new URL('../stories/', import.meta.url);

/** Returns these mutations, each to be detected by its story. @throws Error if a story names none that exists */
export function storyMutations(): (Mutation & ByTests)[] {
  return readdirSync(FOLDER)
    .filter((file) => file.endsWith('.test.ts'))
    .map((file) => {
      const named = /Fails under the mutation "(.+)"/.exec(readFileSync(new URL(file, FOLDER), 'utf8'))?.[1];
      const mutation = MUTATIONS.find(({ name }) => name === named);
      if (mutation === undefined) throw new Error(`the story ${file} names no existing mutation`);
      const { name, file: source, find, replace, also } = mutation;
      const edit = { file: source, find, replace, ...(also && { also }) };
      return { ...edit, name: `the story ${file} fails if ${name}`, tests: `test/sim/stories/${file}` };
    });
}
