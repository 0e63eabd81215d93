/** `holdfast status`: the processes and shards as one server sees them, and what is wrong with them. */
import { HoldfastError } from '../../client/index.ts';
import type { Cluster, ProcessName, Shard } from '../../protocol/responses.ts';
import { EXPIRY_WARNING_MS } from './expiry.ts';
import { type Row, writeJson, writeTable } from './output.ts';
import { clusterReader } from './read-lock.ts';
import { withinRateLimit } from './retries.ts';
import { noticeLine, type ServiceFlags } from './service.ts';
import { printable } from './text.ts';

const TOO_OLD = 'The server is too old for holdfast status: upgrade it to 0.14.0 or later';

interface ProcessStatus extends Pick<ProcessName, 'address' | 'region' | 'version'> {
  readonly role: 'owner' | 'gateway';
  readonly slots: number;
  /** `serving`, `leaving`, `isolated`, `unreachable` or `lost`. */
  readonly state: string;
}

export interface Status {
  readonly processes: readonly ProcessStatus[];
  readonly shards: readonly Omit<Shard, 'owners' | 'weight'>[];
  readonly upgrade: Cluster['upgrade'];
  /** One sentence for each reason to exit with 1. */
  readonly problems: readonly string[];
}

/** Returns the exit code. */
export async function status(flags: ServiceFlags): Promise<number> {
  const read = clusterReader(flags);
  const cluster = await withinRateLimit(() => read<Cluster>('/v1/cluster'));
  if (cluster.lost === undefined) throw new HoldfastError('server_too_old', TOO_OLD);
  const report = statusOf(cluster);
  if (flags.json) writeJson(report);
  else writeText(report);
  if (cluster.gatewaysDetail !== undefined) {
    const notice = `the list of gateways may be incomplete: ${printable(cluster.gatewaysDetail)}`;
    process.stderr.write(noticeLine(notice, flags.json));
  }
  for (const notice of expiryNotices(cluster, Date.now()))
    process.stderr.write(noticeLine(printable(notice), flags.json));
  return report.problems.length === 0 ? 0 : 1;
}

/** These are no problems, because some certificates are renewed every few days. */
function expiryNotices({ process, certificates }: Cluster, now: number): string[] {
  return certificates
    .filter(({ expiresAt }) => Date.parse(expiresAt) < now + EXPIRY_WARNING_MS)
    .map(
      ({ name, expiresAt }) =>
        `renew the certificate "${name}" of ${process.address}, which is valid until ${expiresAt}`,
    );
}

export function statusOf(cluster: Cluster): Status {
  return {
    processes: processesOf(cluster),
    shards: cluster.shards.map(({ name, engine, slots, state, detail }) => {
      return { name, engine, slots, state, detail };
    }),
    upgrade: cluster.upgrade,
    problems: problemsOf(cluster),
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
    .concat(gateways.map((one) => rowOf(one, 'gateway', 'serving')));
}

function problemsOf({ process, lost, shards, unowned, pending, cutOff }: Cluster): string[] {
  const problems = [
    ...lost.map(({ address, at }) => `process ${address} was lost at ${at}`),
    ...shards
      .filter(({ state }) => state === 'down' || state === 'unknown')
      .map(({ name, state }) => `shard ${name} ${state === 'down' ? 'is down' : 'has not responded yet'}`),
    ...unowned.map(({ slots, detail }) => `${slots} slots have no owner: ${detail}`),
  ];
  // `unowned` lists slots only once a failover should be over.
  const recent = pending.takeovers - unowned.reduce((sum, { slots }) => sum + slots, 0);
  if (recent > 0) problems.push(`${recent} slots are waiting for a new owner`);
  if (cutOff !== undefined)
    problems.push(`${process.address} is cut off, so its report may be outdated: ${cutOff}`);
  return problems;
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
  for (const problem of problems) process.stderr.write(noticeLine(printable(problem)));
}
