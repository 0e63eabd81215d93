/** The blocks that show how long a failover takes, and what that means for availability. */
import { digits, whole } from '../../loadtest/report/text.ts';
import { median, sum } from '../../loadtest/results/statistics.ts';
import { type PartName, readResult, type Result } from './parts.ts';
import { roughly } from './refit.ts';
import { method, source, table, withRange } from './text.ts';

export interface Pause {
  readonly name: string;
  readonly times: readonly number[];
}

const PAUSE_PARTS: readonly PartName[] = ['failover', 'loaded'];
/** How the figures of each fault begin. */
const HOME_FAULTS = { 'is killed': 'home region lost', 'is cut off': 'home region isolated' };
/** What 99.99 % leaves of 30 days. */
const DOWNTIME_MS = 30 * 86_400_000 * 0.0001;

export function readPauses(): Record<'kill' | 'freeze' | 'loaded', Pause> {
  const [kill, freeze] = readResult('failover').rows;
  return { kill, freeze, loaded: readResult('loaded').rows[0] };
}

export function failover(): string[] {
  const parts = PAUSE_PARTS.map(readResult);
  const rows = Object.values(readPauses()).map(({ name, times }) => [name, withRange(median(times), times)]);
  return [table('failure | pause in ms', rows), method(...parts)];
}

export function rollouts(result = readResult('rollouts')): string[] {
  const rows = result.rows.map(({ stopMs, p99Ms, slowestMs, errors, lost }) => [
    `${whole(stopMs / 1_000)} s`,
    `${whole(p99Ms)} / ${whole(slowestMs)} ms`,
    ...[sum(Object.values(errors)), lost].map(whole),
  ]);
  return [table('longest stop | P99 / slowest acquire | failed calls | lost locks', rows), method(result)];
}

/** The pause of each run, in ms, and in how many runs a figure that matches `kind` shows a loss. */
function homeFault({ figures: all, runs }: Result<'region-loss'>, fault: keyof typeof HOME_FAULTS) {
  const figures = all.filter(({ what }) => what.startsWith(`${HOME_FAULTS[fault]}:`));
  const times = figures.filter(({ what }) => what.endsWith('slots served')).map(({ value }) => 1_000 * value);
  // Every run has the same figures.
  const perRun = figures.length / runs;
  const runsThatLost = (kind: RegExp): number => {
    const hit = figures.flatMap(({ what, value }, i) =>
      value > 0 && kind.test(what) ? Math.floor(i / perRun) : [],
    );
    return new Set(hit).size;
  };
  return { times, runsThatLost };
}

export function regionLoss(home: Result<'region-loss'>): string[] {
  const other = readResult('other-region-loss');
  const rows = (['is killed', 'is cut off'] as const).map((fault) => {
    const { times, runsThatLost } = homeFault(home, fault);
    const kinds = [/(locks|\d sessions) of 10 s/, /wide sessions of 10 s/, / of 15 s/];
    return [
      fault,
      withRange(median(times), times),
      ...kinds.map((kind) => `${runsThatLost(kind)} of ${home.runs}`),
    ];
  });
  return [
    'One of three simulated [regions](../operating/regions.md) fails, while clients in the other two hold locks and sessions. ' +
      `If it is not the home of the global locks, they pause for ${digits(other.figures[0].value)} s. ` +
      'Otherwise the pause is longer, and these runs lost something, by its TTL:',
    table(
      'the home region | pause in ms | a lock or small session, 10 s | a session of 20 locks, 10 s | anything, 15 s',
      rows,
    ),
    source(home, other),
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
