/** `holdfast status`: the processes and shards as one server sees them, and the problems that it reports. */
import { HoldfastError } from '../../client/index.ts';
import type { Cluster, ClusterProblem, ProcessName, Shard } from '../../protocol/responses.ts';
import { type Row, writeJson, writeTable } from './output.ts';
import { clusterReader } from './read-lock.ts';
import { withinRateLimit } from './retries.ts';
import { noticeLine, type ServiceFlags } from './service.ts';
import { printable } from './text.ts';

const TOO_OLD = 'The server is too old for this holdfast status, because it reports no problems: upgrade it';

interface ProcessStatus extends Pick<ProcessName, 'address' | 'region' | 'version'> {
  readonly role: 'owner' | 'gateway';
  readonly slots: number;
  /** `serving`, `leaving`, `isolated`, `unreachable` or `lost`; for a gateway also `cut_off` or `unknown`. */
  readonly state: string;
}

export interface Status {
  readonly processes: readonly ProcessStatus[];
  readonly shards: readonly Omit<Shard, 'owners' | 'weight'>[];
  readonly upgrade: Cluster['upgrade'];
  /** The reasons to exit with 1. */
  readonly problems: readonly ClusterProblem[];
}

/** Returns the exit code. */
export async function status(flags: ServiceFlags): Promise<number> {
  const read = clusterReader(flags);
  const cluster = await withinRateLimit(() => read<Cluster>('/v1/cluster'));
  if (cluster.problems === undefined) throw new HoldfastError('server_too_old', TOO_OLD);
  const report = statusOf(cluster);
  if (flags.json) writeJson(report);
  else writeText(report);
  if (cluster.gatewaysDetail !== undefined) {
    const notice = `the list of gateways may be incomplete: ${printable(cluster.gatewaysDetail)}`;
    process.stderr.write(noticeLine(notice, flags.json));
  }
  for (const { severity, message } of cluster.problems)
    if (severity !== 'bad') process.stderr.write(noticeLine(printable(message), flags.json));
  return report.problems.length === 0 ? 0 : 1;
}

export function statusOf(cluster: Cluster): Status {
  return {
    processes: processesOf(cluster),
    shards: cluster.shards.map(({ name, engine, slots, state, detail }) => {
      return { name, engine, slots, state, detail };
    }),
    upgrade: cluster.upgrade,
    problems: cluster.problems.filter(({ severity }) => severity === 'bad'),
  };
}

function processesOf({ processes, lost, gateways, shards, pending }: Cluster): ProcessStatus[] {
  const workers = Map.groupBy(
    shards.flatMap(({ owners }) => owners),
    (owner) => owner.process,
  );
  const rowOf = (name: ProcessName, role: ProcessStatus['role'], state: string): ProcessStatus => {
    const { id, address, region, version } = name;
    const slots = (workers.get(id) ?? []).reduce((sum, worker) => sum + worker.slots, 0);
    return { address, role, region, version, slots, state };
  };
  const owners = processes
    // An unreadable shard may still list a lost process.
    .filter(({ id }) => !lost.some((one) => one.id === id))
    .map((one) => {
      const reachability = one.self || one.link === 'up' ? 'serving' : 'unreachable';
      return rowOf(one, 'owner', pending.states[one.id] ?? reachability);
    });
  return [...owners, ...lost.map((one) => rowOf(one, 'owner', 'lost'))]
    .sort((a, b) => a.address.localeCompare(b.address, 'en', { numeric: true }))
    .concat(gateways.map((one) => rowOf(one, 'gateway', one.state)));
}

function writeText({ processes, shards, upgrade, problems }: Status): void {
  writeTable({
    header: ['ADDRESS', 'ROLE', 'REGION', 'VERSION', 'SLOTS', 'STATE'],
    rows: processes.map(({ address, role, region = '-', version, slots, state }): Row => {
      return [address, role, region, version, String(slots), state];
    }),
  });
  process.stdout.write('\n');
  writeTable({
    header: ['SHARD', 'ENGINE', 'SLOTS', 'STATE'],
    rows: shards.map(({ name, engine, slots, state, detail }): Row => {
      return [name, engine, String(slots), detail === undefined ? state : `${state}: ${detail}`];
    }),
  });
  const cause = upgrade.detail === undefined ? '.' : `: ${printable(upgrade.detail)}`;
  process.stdout.write(`\nThe upgrade is ${upgrade.final ? 'final.' : `not final${cause}`}\n`);
  for (const { message } of problems) process.stderr.write(noticeLine(`problem: ${printable(message)}`));
}
