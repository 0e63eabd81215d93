/** The blocks that show how long a failover takes, and what that means for availability. */
import { digits, whole } from '../../loadtest/report/text.ts';
import { median, sum } from '../../loadtest/results/statistics.ts';
import { type PartName, readResult, type Result } from './parts.ts';
import { roughly } from './refit.ts';
import { machineText, source, table, withRange } from './text.ts';

export interface Pause {
  readonly name: string;
  readonly times: readonly number[];
}

const PAUSE_PARTS: readonly PartName[] = ['failover', 'loaded'];
/** What 99.99 % leaves of 30 days. */
const DOWNTIME_MS = 30 * 86_400_000 * 0.0001;

export function readPauses(): Record<'kill' | 'freeze' | 'loaded', Pause> {
  const [kill, freeze] = readResult('failover').rows;
  return { kill, freeze, loaded: readResult('loaded').rows[0] };
}

export function failover(): string[] {
  const parts = PAUSE_PARTS.map(readResult);
  const rows = Object.values(readPauses()).map(({ name, times }) => [name, withRange(median(times), times)]);
  return [table('failure | pause in ms', rows), `${machineText(parts)} ${source(...parts)}`];
}

export function rollouts(result = readResult('rollouts')): string[] {
  const rows = result.rows.map(({ stopMs, p99Ms, slowestMs, errors, lost }) => [
    `${whole(stopMs / 1_000)} s`,
    `${whole(p99Ms)} / ${whole(slowestMs)} ms`,
    ...[sum(Object.values(errors)), lost].map(whole),
  ]);
  return [
    table('longest stop | P99 / slowest acquire | failed calls | lost locks', rows),
    `${machineText([result])} ${source(result)}`,
  ];
}

export function regionLoss(result: Result<'region-loss'>): string[] {
  // JSON stores the Infinity of a figure without an objective as null.
  const lines = result.figures
    .filter(({ unit, max }) => unit === 's' && Number.isFinite(max))
    .map(({ what, value }) => `- ${what}: ${digits(value)} s`);
  return [
    'When all servers in one of three simulated [regions](../operating/regions.md) are killed, the pause of global locks depends on whether it was their home region:',
    lines.join('\n'),
    source(result),
  ];
}

export function availability(): string[] {
  const { kill, freeze, loaded } = readPauses();
  const allowed = ({ times }: Pause): string => whole(roughly(DOWNTIME_MS / median(times)));
  return [
    `99.99 % allows ${whole(DOWNTIME_MS / 1_000)} s of downtime in 30 days. If each [measured pause](../reference/performance.md#failover) ` +
      `counts as a full outage, that is about ${allowed(kill)} crashes while idle, ${allowed(loaded)} under load, or ` +
      `${allowed(freeze)} frozen processes. One lost quorum or [restore](recovery.md#how-long-lost-locks-last) can use it all.`,
  ];
}
