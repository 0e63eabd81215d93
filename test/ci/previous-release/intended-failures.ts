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
  '4ec4a3ea': [
    {
      file: 'test/cli/client/commands.ts',
      test: 'does not hang on a standard input that stays open',
      corrects: 'a wrong result',
      reason: 'Acting on a token before the input ended released the lock before the work was done.',
    },
    {
      file: 'clients/python/tests/test_naming.py',
      test: 'test_any_other_value_is_rejected_at_any_depth',
      corrects: 'a rejection',
      reason: '`locked` accepts the ids again that 0.7.0 accepted.',
    },
    {
      file: 'clients/python/tests/test_naming.py',
      test: 'test_unstable_formats_and_cycles_are_rejected',
      corrects: 'a rejection',
      reason: '`locked` accepts the values again that 0.7.0 accepted.',
    },
    {
      file: 'clients/python/tests/test_rules.py',
      test: 'test_watches_of_one_name_share_the_subscription',
      corrects: 'a wrong result',
      reason: 'The request of a second watcher gave all the others an unchanged state again.',
    },
    {
      file: 'clients/go/rules_test.go',
      test: 'TestWatchesOfOneNameShareTheSubscription',
      corrects: 'a wrong result',
      reason: 'The request of a second watcher gave all the others an unchanged state again.',
    },
    {
      file: 'clients/java/holdfast-client/src/test/java/dev/holdfast/RulesTest.java',
      test: 'aForcedReleaseIsNotSentOnAPathThatDoesNotArrive',
      corrects: 'a wrong result',
      reason: 'A proxy that responds to everything with 404 has no route; it does not change the path.',
    },
    {
      file: 'clients/java/holdfast-spring-integration/src/test/java/dev/holdfast/spring/HoldfastLockRegistryTest.java',
      test: 'aLockTakesTtlsAndReportsItsLoss',
      corrects: 'a rejection',
      reason: 'The key 1e20 is accepted again, as in 0.7.0.',
    },
  ],
};
