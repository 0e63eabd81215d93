/** No fault of one machine costs a healthy client its lock: all other cases. */
import { expect, test } from 'vitest';
import { COMMON, type FaultName, FAULTS, LEADER, type Role } from './faults.ts';
import { expectToSurvive, runInSandbox, sandboxMissing } from './sandbox.ts';

const CASES = Object.keys(FAULTS)
  .flatMap((name) => Object.keys(LEADER).map((role) => [name, role] as [FaultName, Role]))
  .filter((one) => !COMMON.some((common) => common.join() === one.join()));

test.skipIf(sandboxMissing).each(CASES)("%s on the machine of etcd's %s", expectToSurvive);

test.skipIf(sandboxMissing)('five waits of a vanished client cost the lock at most one TTL', async () => {
  expect(await runInSandbox<number>('vanished-waiters', 'leader')).toBeLessThan(2);
});
