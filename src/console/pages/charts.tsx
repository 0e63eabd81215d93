/** The overview's charts, from the history that the processes keep. */
import { useMemo } from 'preact/hooks';
import { Chart, type Line } from '../chart.tsx';
import { count, counted, latency, rate } from '../format.ts';
import { Empty, Loaded } from '../parts.tsx';
import { linkTo } from '../route.ts';
import { useLive } from '../state/live.ts';
import { coveringLoader, RANGES } from '../state/ranges.ts';
import { percentile } from '../state/rates.ts';
import type { ActivityHistory, HistoryStep } from '../../protocol/responses.ts';
import { requestShared } from '../state/service.ts';

const EVERY_MS = 5_000;

export function Charts({ query }: { readonly query: URLSearchParams }) {
  const chosen = RANGES.find(({ id }) => id === query.get('range'));
  const loadCovering = useMemo(coveringLoader, []);
  const history = useLive(
    chosen?.id ?? '',
    (age) => {
      const load = (ms: number): Promise<ActivityHistory> =>
        requestShared(`activity/history?rangeMs=${ms}`, age);
      return chosen ? load(chosen.ms) : loadCovering(load);
    },
    EVERY_MS,
  );
  const shownMs = history.value && Math.round(history.value.to - history.value.from);
  const range = chosen ?? RANGES.find(({ ms }) => ms === shownMs);
  return (
    <section>
      <div class="heading">
        <h2>Activity</h2>
        <nav class="choices" aria-label="Time range">
          {RANGES.map((one) => (
            <a
              key={one.id}
              href={linkTo('', { range: one.id })}
              aria-current={one === range ? 'true' : undefined}
            >
              {one.label}
            </a>
          ))}
        </nav>
      </div>
      <Loaded live={history} what="the charts">
        {(value) =>
          value.steps.length === 0 ? <Empty>Nothing has been recorded yet.</Empty> : <Plots history={value} />
        }
      </Loaded>
    </section>
  );
}

function Plots({ history }: { readonly history: ActivityHistory }) {
  const { from, to, boundsMs, missing } = history;
  const { times, steps } = useMemo(() => withGaps(history), [history]);
  const line = (label: string, color: string, read: (step: HistoryStep) => number | undefined): Line => ({
    label,
    color,
    values: steps.map((step) => (step && read(step)) ?? null),
  });
  const percentiles = (histogram: 'latencies' | 'commits'): Line[] => [
    line('P50', 'blue', (step) => percentile(boundsMs, step[histogram], 0.5)),
    line('P95', 'amber', (step) => percentile(boundsMs, step[histogram], 0.95)),
    line('P99', 'red', (step) => percentile(boundsMs, step[histogram], 0.99)),
  ];
  const requests = [
    line('all', 'blue', (step) => step.requests),
    line('lock was held', 'amber', (step) => step.rejected),
    line('failed', 'red', (step) => step.faults),
  ];
  const claims = [
    line('held', 'blue', (step) => step.held),
    line('waiting', 'amber', (step) => step.waiters),
  ];
  const axis = { from, to, times };
  return (
    <>
      <div class="charts">
        <Chart {...axis} title="Requests" note="per second" show={rate} lines={requests} />
        <Chart
          {...axis}
          title="Latency"
          note="of renewals, releases and reads"
          show={latency}
          lines={percentiles('latencies')}
        />
        <Chart {...axis} title="Claims" note="" show={count} lines={claims} />
        <Chart {...axis} title="Commits" note="to all shards" show={latency} lines={percentiles('commits')} />
      </div>
      {missing.length > 0 && (
        <p class="warn">
          The charts lack current data of {counted(missing.length, 'process', 'processes')} that did not
          respond.
        </p>
      )}
    </>
  );
}

/** Inserts an empty step wherever steps are missing, so that the lines break there. */
function withGaps(history: ActivityHistory): { times: number[]; steps: (HistoryStep | undefined)[] } {
  const times: number[] = [];
  const steps: (HistoryStep | undefined)[] = [];
  for (const step of history.steps) {
    if (step.time - (times.at(-1) ?? step.time) > 1.5 * history.stepMs) {
      times.push(step.time - history.stepMs);
      steps.push(undefined);
    }
    times.push(step.time);
    steps.push(step);
  }
  return { times, steps };
}
