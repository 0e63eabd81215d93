/**
 * `npm run bench -- packet-loss`: what clients see while one of three machines loses 30 % of its packets for
 * 15 s. The machines are network namespaces, so it needs root, iproute2 and nftables.
 */
import { Option } from 'commander';
import { type FaultName, LEADER, RANDOM_FAULTS, type Role } from '../../../harness/network/faults.ts';
import { type FaultReport, NORMAL_MS } from '../../../harness/network/machine-fault.ts';
import { canUnshare, provideForSandbox, runInSandbox } from '../../../harness/network/sandbox.ts';
import { temporaryFolder } from '../../../harness/servers/holdfast.ts';
import { compare, type Metrics } from '../../runner/interleave.ts';
import { number, runScenario, scenarioCommand } from '../../runner/scenario.ts';

const ROLES = Object.keys(LEADER);

const command = scenarioCommand('packet-loss')
  .addOption(
    new Option('--faults <names...>', 'the directions').choices(RANDOM_FAULTS).default(RANDOM_FAULTS),
  )
  .addOption(new Option('--roles <roles...>', "of the machine's etcd member").choices(ROLES).default(ROLES))
  .option('--runs <n>', 'runs of each case', number, 3)
  .parse();
const { faults, roles, runs } = command.opts<{ faults: FaultName[]; roles: Role[]; runs: number }>();

async function measure(name: string): Promise<Metrics> {
  const [fault, role] = name.split(' ') as [FaultName, Role];
  const folder = await temporaryFolder();
  const report = await runInSandbox<FaultReport>(fault, role, folder.path).finally(folder.remove);
  if (report.violations.length > 0) throw new Error(`${name}: ${report.violations.join('; ')}`);
  const calls = report.calls.filter(({ sentAtMs }) => sentAtMs < report.healedAtMs);
  const slow = calls.filter(({ tookMs }) => tookMs > NORMAL_MS);
  return {
    recoveryMs: Math.max(0, ...slow.map(({ sentAtMs, tookMs }) => sentAtMs + tookMs)),
    slowestAcquireMs: Math.max(...calls.map(({ tookMs }) => tookMs)),
    failedAcquires: calls.filter(({ error }) => error !== undefined).length,
    lostLocks: report.lost.length,
  };
}

if (!canUnshare) command.error('This scenario needs Linux and root.');
await provideForSandbox();
const cases = faults.flatMap((fault) => roles.map((role) => `${fault} ${role}`));
await runScenario(command, async () => ({ rows: await compare(cases, runs, measure) }));
