/** Runs the cases as tests. */
import { cp } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, onTestFinished } from 'vitest';
import { ROOT, temporaryFolder } from '../../../harness/servers/holdfast.ts';
import { etcdMissing } from '../../servers/missing/etcd.ts';
import { type FaultName, RANDOM_FAULTS, type Role } from '../../../harness/network/faults.ts';
import { type FaultReport, NORMAL_MS } from '../../../harness/network/machine-fault.ts';
import { canUnshare, type CaseName, runInSandbox } from '../../../harness/network/sandbox.ts';

/** The promise of docs/reference/guarantees.md. */
const RECOVERY_MS = 5_000;

if (!canUnshare) process.stderr.write('\n!! The network tests are SKIPPED: they need Linux and root\n\n');
export const sandboxMissing = etcdMissing || !canUnshare;

/** A failed test keeps the logs and the report in reports/. */
export async function runCase<Report>(name: CaseName, role: Role): Promise<Report> {
  const folder = await temporaryFolder();
  const stop = new AbortController();
  onTestFinished(async ({ task }) => {
    stop.abort();
    const filter = (path: string): boolean => path === folder.path || /\.(log|json)$/.test(path);
    if (task.result?.state === 'fail')
      await cp(folder.path, join(ROOT, `reports/network-${name}-${role}`), { recursive: true, filter });
    await folder.remove();
  });
  return runInSandbox(name, role, folder.path, stop.signal);
}

export async function expectToSurvive(name: FaultName, role: Role): Promise<void> {
  const report = await runCase<FaultReport>(name, role);
  expect.soft(report.violations).toEqual([]);
  expect.soft(report.claims).toBeGreaterThan(0);
  expect.soft(report.errorsAfterHealing).toEqual([]);
  if (!RANDOM_FAULTS.includes(name)) expectAvailability(report);
}

function expectAvailability({ lost, calls, healedAtMs }: FaultReport): void {
  expect.soft(lost).toEqual([]);
  expect.soft(calls.filter(({ error }) => error !== undefined)).toEqual([]);
  // The healing may pause the shard once more, for an election.
  const late = calls.filter(({ sentAtMs, tookMs }) =>
    sentAtMs + NORMAL_MS < healedAtMs
      ? sentAtMs + tookMs > Math.max(sentAtMs, RECOVERY_MS) + NORMAL_MS
      : tookMs > RECOVERY_MS,
  );
  expect.soft(late).toEqual([]);
}
