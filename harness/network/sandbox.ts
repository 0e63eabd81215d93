/**
 * Runs a case in new namespaces for the network, mounts and pids. It can't reach or change the machine's network,
 * and the kernel removes its hosts and servers when its first process ends.
 */
import { execFile, spawnSync } from 'node:child_process';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { ROOT } from '../servers/holdfast.ts';
import type { FaultName, Role } from './faults.ts';

export type CaseName =
  | FaultName
  | 'vanished-waiters'
  | 'installation'
  | 'renewal'
  | 'upgrade'
  | 'host-names'
  | 'replacement'
  | 'interrupted-restore'
  | 'lost-cluster';

const NAMESPACES = ['--net', '--pid', '--mount-proc', '--kill-child'];

export const canUnshare = spawnSync('unshare', [...NAMESPACES, 'true']).status === 0;

/** @param folder gets the data, the logs and the report */
export async function runInSandbox<Report>(
  name: CaseName,
  role: Role,
  folder: string,
  stop?: AbortSignal,
): Promise<Report> {
  const command = [...NAMESPACES, process.execPath, join(ROOT, 'harness/network/main.ts'), name, role];
  const running = promisify(execFile)('unshare', command, { cwd: folder });
  stop?.addEventListener('abort', () => running.child.kill('SIGKILL'));
  await running;
  return JSON.parse(await readFile(join(folder, 'report.json'), 'utf8')) as Report;
}
