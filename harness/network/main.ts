/** The first process of a sandbox. It runs one case, and writes the result to report.json in its folder. */
import { writeFileSync } from 'node:fs';
import { FAULTS, LEADER, type Role } from './faults.ts';
import { runInstallation } from './installation.ts';
import { LIFECYCLE } from './lifecycle.ts';
import { runFault } from './machine-fault.ts';
import { Machines } from './machines.ts';
import { RESTORES } from './restores.ts';
import type { CaseName } from './sandbox.ts';
import { runUpgrade } from './upgrade.ts';
import { runVanishedWaiters } from './vanished-waiters.ts';

// The pipe closes when the test runner ends, however it ends.
process.stdin.resume().once('end', () => process.exit(1));
const [name, role] = process.argv.slice(2) as [CaseName, Role];

async function runCase(): Promise<unknown> {
  if (name === 'installation') return runInstallation();
  if (name === 'upgrade') return runUpgrade();
  if (name === 'renewal' || name === 'host-names' || name === 'replacement') return LIFECYCLE[name]();
  if (name === 'interrupted-restore' || name === 'lost-cluster') return RESTORES[name]();
  const machines = await Machines.start(process.cwd(), LEADER[role]);
  return name === 'vanished-waiters' ? runVanishedWaiters(machines) : runFault(machines, FAULTS[name]);
}

writeFileSync('report.json', JSON.stringify(await runCase()));
process.exit(0);
