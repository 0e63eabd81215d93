/** The overview: health, activity, shards, processes and gateways. */
import { useMemo, useRef } from 'preact/hooks';
import type { ProcessActivity, Cluster, ClusterActivity, Process } from '../../protocol/responses.ts';
import { useActivity, useCluster } from '../state/cluster.ts';
import { Failed, Loaded, Name, State, Table } from '../parts.tsx';
import { type Rates, ratesBetween, sum } from '../state/rates.ts';
import { count, rate } from '../format.ts';
import { Charts } from './charts.tsx';
import { Health } from './health.tsx';
import { ShardTable } from './shards.tsx';

export function OverviewPage({ query }: { readonly query: URLSearchParams }) {
  const activity = useActivity();
  const cluster = useCluster();
  const rates = useRates(activity.value);
  // Every section needs the same right, so one message is enough.
  const forbidden = [cluster, activity].find(({ rejection }) => rejection?.status === 403);
  if (forbidden) {
    return (
      <>
        <h1>Overview</h1>
        <Failed live={forbidden} what="the overview" />
      </>
    );
  }
  return (
    <>
      <h1>Overview</h1>
      <Health cluster={cluster} activity={activity} rates={rates} />
      <Loaded live={activity} what="the current activity">
        {(value) => <Figures activity={value} rates={rates} slots={cluster.value?.slots ?? 0} />}
      </Loaded>
      <Charts query={query} />
      <Loaded live={cluster} what="the shards and processes">
        {(value) => (
          <>
            <ShardTable cluster={value} activity={activity} />
            <Processes cluster={value} />
            <Gateways cluster={value} />
          </>
        )}
      </Loaded>
    </>
  );
}

/** The rates between the last two responses. */
function useRates(activity: ClusterActivity | undefined): Rates | undefined {
  const before = useRef(new Map<string, ProcessActivity>());
  const rates = useRef<Rates | undefined>(undefined);
  return useMemo(() => {
    if (activity === undefined) return undefined;
    // A shared response can arrive twice.
    rates.current = ratesBetween(before.current, activity.processes) ?? rates.current;
    before.current = new Map(activity.processes.map((one) => [one.process, one]));
    return rates.current;
  }, [activity]);
}

interface FiguresProps {
  /** How many the cluster has. */
  readonly slots: number;
  readonly activity: ClusterActivity;
  readonly rates: Rates | undefined;
}

/** The current figures, and which processes they cover. */
function Figures({ activity: { processes, missing }, rates, slots }: FiguresProps) {
  const all = processes.length + missing.length;
  const lacksSlots = sum(processes.map((one) => one.slots)) < slots;
  const whose =
    missing.length > 0
      ? `in ${processes.length} of ${all} processes: the others did not respond`
      : lacksSlots
        ? 'without the slots that have no owner at the moment'
        : all === 1
          ? 'in the only process'
          : `in all ${all} processes together`;
  return (
    <p class="figures">
      <span>
        <b>{rates === undefined ? '–' : rate(rates.requests)}</b> requests/s
      </span>
      <span>
        <b>{count(sum(processes.map(({ held }) => held)))}</b> held
      </span>
      <span>
        <b>{count(sum(processes.map(({ waiters }) => waiters)))}</b> waiting
      </span>
      <span class={missing.length > 0 || lacksSlots ? 'warn' : 'quiet'}>{whose}</span>
    </p>
  );
}

function Processes({ cluster }: { readonly cluster: Cluster }) {
  const owners = cluster.shards.flatMap((shard) => shard.owners);
  const slotsOf = ({ id }: Process): number =>
    sum(owners.map(({ process, slots }) => (process === id ? slots : 0)));
  return (
    <Table caption="Processes" columns={['Address', 'Link', '#Slots', 'Version']}>
      {cluster.processes.map((process) => (
        <tr key={process.id}>
          <th scope="row">
            <Name text={process.address} />
          </th>
          <td>{process.self ? 'serves this page' : <State state={process.link ?? 'none'} />}</td>
          <td class="number">{count(slotsOf(process))}</td>
          <td>{process.version}</td>
        </tr>
      ))}
    </Table>
  );
}

function Gateways({ cluster: { process, gateways } }: { readonly cluster: Cluster }) {
  if (gateways.length === 0) return null;
  return (
    <Table caption="Gateways" columns={['Address', 'State', 'Version']}>
      {gateways.map(({ id, address, version, state }) => (
        <tr key={id}>
          <th scope="row">
            <Name text={address} />
          </th>
          <td>{id === process.id ? 'serves this page' : state}</td>
          <td>{version}</td>
        </tr>
      ))}
    </Table>
  );
}
