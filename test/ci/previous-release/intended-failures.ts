/**
 * The previous release's tests that fail on purpose, and are therefore left out. The only valid reason is that a
 * test expects a wrong result or a rejection that has been corrected. Each release starts with an empty list.
 */
export interface IntendedFailure {
  /** The file that defines the test, in the release. */
  readonly file: string;
  /** The name of its function, or for vitest a part of its title. */
  readonly test: string;
  readonly corrects: 'a wrong result' | 'a rejection';
  readonly reason: string;
}

export const INTENDED_FAILURES: Readonly<Record<string, readonly IntendedFailure[]>> = {
  d107e604: [
    {
      file: 'test/cli/client/recipes.ts',
      test: 'database migrations at deploy',
      corrects: 'a wrong result',
      reason: 'An instance that waited said nothing. It now names the holder on standard error.',
    },
    {
      file: 'test/client/mistakes.test.ts',
      test: "{ url: 'http://a,http://b' }",
      corrects: 'a rejection',
      reason: 'One string may list several URLs, as HOLDFAST_URL does.',
    },
    {
      file: 'test/cli/main.test.ts',
      test: 'x9',
      corrects: 'a wrong result',
      reason: 'The message listed s1 as a shard of a data folder that has none.',
    },
  ],
};
