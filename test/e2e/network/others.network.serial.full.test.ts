/** The faults of one machine that the first level of CI leaves out. */
import { expect, test } from 'vitest';
import { COMMON, type FaultName, FAULTS, LEADER, type Role } from '../../../harness/network/faults.ts';
import { expectToSurvive, runCase, sandboxMissing } from './expectations.ts';

const CASES = Object.keys(FAULTS)
  .flatMap((name) => Object.keys(LEADER).map((role) => [name, role] as [FaultName, Role]))
  .filter((one) => !COMMON.some((common) => common.join() === one.join()));

test.skipIf(sandboxMissing).each(CASES)("%s on the machine of etcd's %s", expectToSurvive);

test.skipIf(sandboxMissing)('five waits of a vanished client cost the lock at most one TTL', async () => {
  expect(await runCase<number>('vanished-waiters', 'leader')).toBeLessThan(2);
});
