/** A mutation: exact text in a file, its replacement, and the tests that must detect it. */
import type { Features } from '../features/features.ts';
import type { ProfileName } from '../profiles.ts';

interface Edit {
  readonly name: string;
  readonly file: string;
  readonly find: string;
  readonly replace: string;
  /** A second replacement in the same file. */
  readonly also?: { readonly find: string; readonly replace: string };
}

/** Detected by the simulation within this number of seeds, in the profile that detects it fastest. */
interface BySeeds {
  readonly profile: ProfileName;
  readonly seeds: number;
  /** None if not set. */
  readonly features?: Features;
  /** The worker's own checks (worker/shard/contract.ts) must find it too, with a message that has this text. */
  readonly violates?: string;
}

export interface ByTests {
  /**
   * The test file, without the words of its kind and level and without `.test.ts`, such as `test/lock/waits`. For
   * Python, Go and Java, the whole path.
   */
  readonly tests: string;
  /** A part of the test's title, or the name of its function. Only this test runs, and first without the mutation. */
  readonly title?: string;
  /** The test meets the mutated code in a process that it starts from dist/, which is therefore built again. */
  readonly needsBuild?: true;
}

export type Mutation = Edit & (BySeeds | ByTests);

/** @throws Error unless each text to replace exists exactly once */
export function mutated(original: string, { name, file, also, ...first }: Edit): string {
  let text = original;
  for (const { find, replace } of [first, ...(also === undefined ? [] : [also])]) {
    const count = text.split(find).length - 1;
    if (count !== 1) throw new Error(`"${name}": its text occurs ${count} times in ${file}`);
    // Use a function, because `$&` and similar patterns have a meaning in a replacement text.
    text = text.replace(find, () => replace);
  }
  return text;
}
