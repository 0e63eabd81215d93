/**
 * One fault of each family that the first level of CI leaves out. `npm run search` goes through all faults and
 * roles: HOLDFAST_NETWORK_CASE, any whole number, selects one of them instead.
 */
import { expect, test } from 'vitest';
import { type FaultName, FAULTS, LEADER, type Role } from '../../../harness/network/faults.ts';
import { expectToSurvive, runCase, sandboxMissing } from './expectations.ts';

const FIXED: readonly [FaultName, Role][] = [
  ['power-loss', 'leader'],
  ['all-packets-out', 'leader'],
  ['port-7420-out', 'follower'],
  ['only-etcd', 'follower'],
  ['packet-loss', 'leader'],
  ['broken-link', 'leader'],
];
const ALL = Object.keys(FAULTS).flatMap((name) =>
  Object.keys(LEADER).map((role) => [name, role] as [FaultName, Role]),
);
const selected = process.env['HOLDFAST_NETWORK_CASE'];

test.skipIf(sandboxMissing).each(selected ? [ALL[Number(selected) % ALL.length]] : FIXED)(
  "%s on the machine of etcd's %s",
  expectToSurvive,
);

if (!selected)
  test.skipIf(sandboxMissing)('five waits of a vanished client cost the lock at most one TTL', async () => {
    expect(await runCase<number>('vanished-waiters', 'leader')).toBeLessThan(2);
  });
