/** The overview: current problems, live activity, shards and processes. */
import { useEffect, useRef, useState } from 'preact/hooks';
import type { Activity, Cluster, ClusterActivity, Process, Shard } from '../state/responses.ts';
import { Chart, CHART_SECONDS } from '../chart.tsx';
import { useLive } from '../state/live.ts';
import { Rejected, Table } from '../parts.tsx';
import { problemsOf } from '../state/problems.ts';
import { type Rates, ratesBetween } from '../state/rates.ts';
import { request, requestShared } from '../state/service.ts';
import { count, counted, latency } from '../format.ts';

const ACTIVITY_PACE = { everyMs: 1_000, calmMs: 4_000 } as const;
const CLUSTER_PACE = { everyMs: 3_000, calmMs: 12_000 } as const;

interface Sample {
  readonly time: number;
  readonly rates: Rates;
}

export function OverviewPage() {
  const activity = useLive(
    'activity',
    (age) => requestShared<ClusterActivity>('activity?scope=cluster', age),
    ACTIVITY_PACE,
  );
  const cluster = useLive('cluster', () => request<Cluster>('cluster'), CLUSTER_PACE);
  const samples = useSamples(activity.value);
  const rates = samples[samples.length - 1]?.rates;
  return (
    <>
      <h1>Overview</h1>
      <Rejected rejection={cluster.rejection ?? activity.rejection} />
      {cluster.value && !cluster.rejection && <Problems cluster={cluster.value} rates={rates} />}
      {activity.value && <Figures {...activity.value} />}
      {activity.value && <Charts samples={samples} />}
      {cluster.value && <Shards cluster={cluster.value} />}
      {cluster.value && <Processes cluster={cluster.value} />}
    </>
  );
}

/** The current numbers of claims and waiters, and which processes these figures and the charts cover. */
function Figures({ processes, missing }: ClusterActivity) {
  const sumOf = (read: (activity: Activity) => number): string =>
    count(processes.reduce((sum, activity) => sum + read(activity), 0));
  const all = processes.length + missing.length;
  const whose =
    missing.length > 0
      ? `in ${processes.length} of ${all} processes: the others did not respond`
      : all === 1
        ? 'in the only process'
        : `in all ${all} processes together`;
  return (
    <p class="figures">
      <span>
        <b>{sumOf(({ held }) => held)}</b> held
      </span>
      <span>
        <b>{sumOf(({ waiters }) => waiters)}</b> waiting
      </span>
      <span class={missing.length > 0 ? 'warn' : 'quiet'}>{whose}</span>
    </p>
  );
}

/** The rates between consecutive responses. */
function useSamples(activity: ClusterActivity | undefined): readonly Sample[] {
  const before = useRef(new Map<string, Activity>());
  const [samples, setSamples] = useState<readonly Sample[]>([]);
  useEffect(() => {
    if (activity === undefined) return;
    const rates = ratesBetween(before.current, activity.processes);
    for (const one of activity.processes) before.current.set(one.process, one);
    if (rates) setSamples((all) => [...all, { time: Date.now() / 1_000, rates }].slice(-CHART_SECONDS));
  }, [activity]);
  return samples;
}

function Problems({ cluster, rates }: { readonly cluster: Cluster; readonly rates: Rates | undefined }) {
  const problems = problemsOf(cluster, rates);
  const { shards, slots } = cluster;
  if (problems.length === 0) {
    return (
      <p class="state good">
        All is well: {counted(shards.length, 'shard')} {shards.length === 1 ? 'is up' : 'are up'}, and all{' '}
        {count(slots)} slots have an owner.
      </p>
    );
  }
  return (
    <ul class="problems" aria-label="What is wrong">
      {problems.map(({ isBad, text }) => (
        <li key={text} class={isBad ? 'state bad' : 'state note'}>
          {text}
        </li>
      ))}
    </ul>
  );
}

function Charts({ samples }: { readonly samples: readonly Sample[] }) {
  const times = samples.map(({ time }) => time);
  const line = (label: string, color: string, read: (rates: Rates) => number | undefined) => ({
    label,
    color,
    values: samples.map(({ rates }) => read(rates) ?? null),
  });
  return (
    <div class="charts">
      <Chart
        title="Requests per second"
        times={times}
        show={count}
        lines={[
          line('all', 'blue', ({ requests }) => requests),
          line('lock was held', 'amber', ({ rejected }) => rejected),
          line('failed', 'red', ({ failures }) => failures),
        ]}
      />
      <Chart
        title="Latency"
        times={times}
        show={latency}
        lines={[
          line('P50', 'blue', ({ p50 }) => p50),
          line('P95', 'amber', ({ p95 }) => p95),
          line('P99', 'red', ({ p99 }) => p99),
        ]}
      />
    </div>
  );
}

function Shards({ cluster }: { readonly cluster: Cluster }) {
  return (
    <Table caption="Shards" columns={['Shard', 'State', '#Slots', '#Weight', 'Slot owners']}>
      {cluster.shards.map((shard) => (
        <tr key={shard.name}>
          <th scope="row">{shard.name}</th>
          <td>
            <State state={shard.state} /> <span class="quiet">{shard.engine}</span>
          </td>
          <td class="number">{count(shard.slots)}</td>
          <td class="number">{shard.weight}</td>
          <td>{ownersOf(shard)}</td>
        </tr>
      ))}
    </Table>
  );
}

function ownersOf({ owners }: Shard): string {
  const slots = new Map<string, number>();
  for (const { address = 'unknown', slots: more } of owners)
    slots.set(address, (slots.get(address) ?? 0) + more);
  return [...slots].map(([address, owned]) => `${address} (${count(owned)})`).join(', ');
}

function Processes({ cluster }: { readonly cluster: Cluster }) {
  const slotsOf = ({ id }: Process): number =>
    cluster.shards
      .flatMap(({ owners }) => owners)
      .reduce((sum, { process, slots }) => sum + (process === id ? slots : 0), 0);
  return (
    <Table caption="Processes with a valid lease" columns={['Address', 'Link', '#Slots', 'Version']}>
      {cluster.processes.map((process) => (
        <tr key={process.id}>
          <th scope="row">{process.address}</th>
          <td>{process.self ? 'serves this page' : <State state={process.link ?? 'none'} />}</td>
          <td class="number">{count(slotsOf(process))}</td>
          <td>{process.version}</td>
        </tr>
      ))}
    </Table>
  );
}

function State({ state }: { readonly state: string }) {
  return <span class={state === 'up' ? 'good' : 'bad'}>{state}</span>;
}
