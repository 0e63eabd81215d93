/** Faults that the clients in Python, Go and Java once had. */
import type { Mutation } from './mutation.ts';

const PYTHON = 'clients/python/src/holdfast';
const PYTHON_TESTS = 'clients/python/tests';
const JAVA = 'clients/java/holdfast-client/src/main/java/dev/holdfast';
const JAVA_TESTS = 'clients/java/holdfast-client/src/test/java/dev/holdfast';

export const OTHER_CLIENT_MUTATIONS: readonly Mutation[] = [
  {
    name: 'Python keeps random bytes for later lock tokens, which a memory snapshot copies',
    file: `${PYTHON}/_tokens.py`,
    find: 'self._defer(self._block.clear)',
    replace: 'pass',
    tests: `${PYTHON_TESTS}/test_tokens.py`,
    title: 'test_no_random_bytes_are_kept_for_a_later_acquire',
  },
  {
    name: "Python's once records a success for a generator that never ran",
    file: `${PYTHON}/_once.py`,
    find: 'if is_generator(value):',
    replace: 'if False:',
    tests: `${PYTHON_TESTS}/test_once.py`,
    title: 'test_work_that_returns_something_unrun_has_failed',
  },
  {
    name: 'Python forgets the shorter TTL of a renewal whose copy may still arrive',
    file: `${PYTHON}/_claim.py`,
    find: 'if not call.may_arrive_late(outcome):',
    replace: 'if True:',
    tests: `${PYTHON_TESTS}/test_holding.py`,
    title: 'test_a_shorter_ttl_counts_from_its_sending_until_no_copy_can_arrive',
  },
  {
    name: "Python's locked accepts a name with a memory address, which differs between processes",
    file: `${PYTHON}/_stable_text.py`,
    find: 'ADDRESS = re.compile(r" at 0x',
    replace: 'ADDRESS = re.compile(r"(?!) at 0x',
    tests: `${PYTHON_TESTS}/test_holding.py`,
    title: 'test_a_name_that_differs_between_processes_is_an_error',
  },
  {
    name: "Go's Once records a success for work that returned because it was cancelled",
    file: 'clients/go/once.go',
    find: 'err != nil && lock.err() == nil {',
    replace: 'err != nil && false {',
    tests: 'clients/go/once_test.go',
    title: 'TestWorkThatReturnsAfterItsCallerWasCancelledHasFailed',
  },
  {
    name: 'Go trusts a lock beyond the shorter TTL of a renewal that may still arrive',
    file: 'clients/go/renewal.go',
    find: 'min(millis(m.WaitedMs+m.ExpiresInMs), pendingTTL)',
    replace: 'millis(m.WaitedMs + m.ExpiresInMs)',
    tests: 'clients/go/holding_test.go',
    title: 'TestACancelledRenewalLeavesItsTTLPending',
  },
  {
    name: 'Go goes on using a server that a restore has replaced',
    file: 'clients/go/cluster.go',
    find: 'report.restore != nil && *report.restore < c.restore',
    replace: 'false',
    tests: 'clients/go/choice_test.go',
    title: 'TestAnOlderCopyIsNeverUsedAgain',
  },
  {
    name: "Java's once records a success for a job that returned because it was interrupted",
    file: `${JAVA}/Firing.java`,
    find: '} else if (lock.isCancelled()) {',
    replace: '} else if (false) {',
    tests: `${JAVA_TESTS}/FiringTest.java`,
    title: 'aJobFailsWhileItsInterruptStatusIsSet',
  },
  {
    name: 'Java trusts a lock beyond the shorter TTL of a renewal that is still open',
    file: `${JAVA}/Renewals.java`,
    find: '? Math.min(pendingTtlMs, ttlMs)',
    replace: '? pendingTtlMs',
    tests: `${JAVA_TESTS}/HoldingTest.java`,
    title: 'anOpenChangeLimitsAnAutomaticRenewal',
  },
];
