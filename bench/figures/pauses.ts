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

const PAUSE_PARTS: readonly PartName[] = ['failover', 'loaded', 'million', 'ten-million'];
/** What 99.99 % leaves of 30 days. */
const DOWNTIME_MS = 30 * 86_400_000 * 0.0001;

export function readPauses(): Record<'kill' | 'freeze' | 'loaded' | 'million' | 'tenMillion', Pause> {
  const [kill, freeze] = readResult('failover').rows;
  return {
    kill,
    freeze,
    loaded: readResult('loaded').rows[0],
    million: { name: 'kill -9 with a million locks', times: readResult('million').times },
    tenMillion: { name: 'kill -9 with ten million', times: readResult('ten-million').times },
  };
}

export function failover(): string[] {
  const parts = PAUSE_PARTS.map(readResult);
  const { kill, freeze, loaded, million, tenMillion } = readPauses();
  const rows = (etcd: string, pauses: readonly Pause[]): string[][] =>
    pauses.map(({ name, times }) => [etcd, name, withRange(median(times), times)]);
  return [
    table('etcd | failure | pause in ms', [
      ...rows('replicated', [kill, freeze, loaded]),
      ...rows('single members', [million, tenMillion]),
    ]),
    `${machineText(parts)} ${source(...parts)}`,
  ];
}

export function rollouts(): string[] {
  const results = {
    'ten million': readResult('rollouts'),
    'a million, in sessions': readResult('session-rollouts'),
  };
  const cells = Object.entries(results).flatMap(([held, { rows }]) =>
    rows.map(({ event, stopMs, p99Ms, slowestMs, errors, lost, lostSessions = 0 }) => [
      held,
      `\`${event}\``,
      `${whole(stopMs / 1_000)} s`,
      `${whole(p99Ms)} / ${whole(slowestMs)} ms`,
      ...[sum(Object.values(errors)), lost + lostSessions].map(whole),
    ]),
  );
  return [
    table(
      'held locks | event | longest stop | P99 / slowest acquire | failed calls | lost locks and sessions',
      cells,
    ),
    `${machineText(Object.values(results))} ${source(...Object.values(results))}`,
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
