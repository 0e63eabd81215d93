/**
 * Runs a case in new namespaces for the network, mounts and pids. It can't reach or change the machine's network,
 * and the kernel removes its hosts and servers when its first process ends.
 */
import { execFile, spawnSync } from 'node:child_process';
import { cp, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect, onTestFinished } from 'vitest';
import { ROOT, temporaryFolder } from '../servers/holdfast.ts';
import { etcdMissing } from '../servers/missing/etcd.ts';
import type { FaultName, Role } from './faults.ts';
import type { FaultReport } from './machine-fault.ts';

const NAMESPACES = ['--net', '--pid', '--mount-proc', '--kill-child'];
/** The promise of docs/reference/guarantees.md. */
const RECOVERY_MS = 5_000;
/** An acquire takes milliseconds, but a busy machine may pause a process for almost this long. */
const NORMAL_MS = 1_000;

const canUnshare = spawnSync('unshare', [...NAMESPACES, 'true']).status === 0;
if (!canUnshare) process.stderr.write('\n!! The network tests are SKIPPED: they need Linux and root\n\n');
export const sandboxMissing = etcdMissing || !canUnshare;

/** A failed test keeps the logs and the report in reports/. */
export async function runInSandbox<Report>(
  name: FaultName | 'vanished-waiters',
  role: Role,
): Promise<Report> {
  const folder = await temporaryFolder();
  const command = [...NAMESPACES, process.execPath, join(ROOT, 'build/test/network/main.js'), name, role];
  const running = promisify(execFile)('unshare', command, { cwd: folder.path });
  onTestFinished(async ({ task }) => {
    running.child.kill('SIGKILL');
    const filter = (path: string): boolean => path === folder.path || /\.(log|json)$/.test(path);
    if (task.result?.state === 'fail')
      await cp(folder.path, join(ROOT, `reports/network-${name}-${role}`), { recursive: true, filter });
    await folder.remove();
  });
  await running;
  return JSON.parse(await readFile(join(folder.path, 'report.json'), 'utf8')) as Report;
}

export async function expectToSurvive(name: FaultName, role: Role): Promise<void> {
  const { violations, claims, lost, calls, healedAtMs } = await runInSandbox<FaultReport>(name, role);
  expect.soft(violations).toEqual([]);
  expect.soft(claims).toBeGreaterThan(0);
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
