/**
 * The kinds of `problems` in `/v1/cluster`: the one verdict on a cluster's health, which `holdfast status`, the console
 * and a gauge only show. view-problems.ts finds those that every process sees by itself, and diagnosis.ts the others.
 *
 * What a process can't know is never bad. Programs depend on the codes, and docs/operating/cluster.md lists them.
 */
import type { ClusterProblem } from '../../protocol/responses.ts';

type Severity = ClusterProblem['severity'];

const SEVERITIES = {
  owner_lost: 'bad',
  owner_unreachable: 'bad',
  owner_isolated: 'bad',
  owner_leaving: 'notice',
  too_few_owners: 'bad',
  cut_off: 'bad',
  gateway_unreachable: 'notice',
  shard_down: 'bad',
  shard_degraded: 'bad',
  shard_unknown: 'notice',
  shard_full: 'bad',
  shard_alarm: 'bad',
  member_down: 'bad',
  slots_unowned: 'bad',
  slots_in_failover: 'bad',
  slots_changing_owner: 'notice',
  move_paused: 'notice',
  certificate_expiring: 'notice',
  keys_differ: 'notice',
  revoked_key_in_file: 'notice',
} as const satisfies Record<string, Severity>;

export type ProblemCode = keyof typeof SEVERITIES;

/** Those that the gauge counts. It lacks the list of gateways, which takes a read of every shard. */
export const COUNTED_PROBLEMS = Object.entries(SEVERITIES)
  .filter(([code]) => code !== 'gateway_unreachable')
  .map(([code, severity]) => ({ code, severity }));

/** The subject of a problem that concerns no single process or shard. */
export const CLUSTER = 'cluster';

/** @param message says what is wrong, and then the next step */
export function problem(code: ProblemCode, subject: string, message: string): ClusterProblem {
  return { code, severity: SEVERITIES[code], subject, message };
}

/** Several processes may find the same problem, in other words. */
export function keyOf({ code, subject }: ClusterProblem): string {
  return `${code} ${subject}`;
}

/** Returns each problem once, the bad ones first. Of equal ones, the earliest is kept. */
export function merged(problems: readonly ClusterProblem[]): ClusterProblem[] {
  const ranked = problems.toSorted((a, b) => Number(b.severity === 'bad') - Number(a.severity === 'bad'));
  return Array.from(Map.groupBy(ranked, keyOf).values(), ([first]) => first);
}

export function counted(count: number, noun: string): string {
  return `${count.toLocaleString('en')} ${noun}${count === 1 ? '' : 's'}`;
}
