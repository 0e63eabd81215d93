/** Several linked fronts for one test. A file that uses them calls `afterEach(stopProcesses)`. */
import { expect } from 'vitest';
import { until } from '../../../harness/patience.ts';
import { give, introduce, type Rig, type RigOptions, startRig } from './rig.ts';
import { terminateClients } from './sockets.ts';
import { sleep } from './turn-clock.ts';

export const rigs: Rig[] = [];
const allowedLogs: RegExp[] = [];

/** Any other log message fails the test. */
export function mayLog(pattern: RegExp): void {
  allowedLogs.push(pattern);
}

export async function stopProcesses(): Promise<void> {
  terminateClients();
  const allowed = allowedLogs.splice(0);
  const logged = rigs.flatMap((rig) => rig.logged);
  for (const rig of rigs.splice(0)) rig.stop();
  expect(logged.filter((line) => !allowed.some((pattern) => pattern.test(line)))).toEqual([]);
  await sleep(20);
}

/** Starts `count` processes; the last one owns all slots. */
export async function start(
  count: number,
  options: RigOptions = {},
  ofLast: RigOptions = {},
): Promise<Rig[]> {
  for (let process = 1; process <= count; process++) {
    rigs.push(
      await startRig({ owned: process === count, process, ...options, ...(process === count && ofLast) }),
    );
  }
  introduce(...rigs);
  for (const i of [0, 1]) give(rigs, i, rigs[count - 1]);
  await until(() => rigs.every((rig) => linksOf(rig).every((link) => link === 'up')));
  return rigs;
}

export function linksOf({ front }: Rig): string[] {
  const { processes } = JSON.parse(front.cluster.report()) as { processes: { link?: string }[] };
  return processes.flatMap(({ link }) => link ?? []);
}
