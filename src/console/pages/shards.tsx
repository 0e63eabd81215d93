/** The shards: their state and size, the owners of their slots, and the progress of a running move. */
import { bytes, count, counted, duration, moment, percent } from '../format.ts';
import { Dated, Empty, Failed, Loaded, Name, State, Table } from '../parts.tsx';
import { sizeOf, THRESHOLDS } from '../state/alerts.ts';
import { useActivity, useCluster } from '../state/cluster.ts';
import { type Live, useLive } from '../state/live.ts';
import { sum } from '../state/rates.ts';
import type { StoreSize } from '../../platform/metrics/activity-fields.ts';
import type { Cluster, ClusterActivity, Shard, ShardsStatus } from '../../protocol/responses.ts';
import { requestShared } from '../state/service.ts';

const MOVES_PACE = { everyMs: 2_000, calmMs: 8_000 } as const;
/** The share of its quota above which a shard rejects acquires. */
const REJECTING_SHARE = 0.5;

export function ShardsPage() {
  const cluster = useCluster();
  const activity = useActivity();
  const status = useLive(
    'shards',
    (age) => requestShared<ShardsStatus>('shards?brief=true', age),
    MOVES_PACE,
  );
  return (
    <>
      <h1>Shards</h1>
      <Loaded live={status} what="the slot moves">
        {(value) => <Move status={value} />}
      </Loaded>
      <Loaded live={cluster} what="the shards">
        {(value) => (
          <>
            {!cluster.rejection && <Failed live={activity} what="the sizes of the shards" />}
            <ShardTable cluster={value} activity={activity} />
            <p class="quiet">
              etcd shards reject acquires once {percent(REJECTING_SHARE)} of their quota is in use, and all
              writes once their file reaches the quota.
            </p>
            <Owners cluster={value} />
          </>
        )}
      </Loaded>
    </>
  );
}

function Move({ status }: { readonly status: ShardsStatus }) {
  const { version, at, by, paused, movesPerSecond, slotsToMove, obstacles } = status;
  const change = version === 0 ? '' : `Last changed at ${moment(at)}${by === '' ? '' : ` by ${by}`}.`;
  if (slotsToMove === 0) return <p class="state quiet">No slots are moving. {change}</p>;
  const total = status.slotsInChange;
  const isStopped = paused || obstacles.length > 0;
  return (
    <section class={isStopped ? 'move warn' : 'move'} aria-labelledby="move-title">
      <h2 id="move-title">{paused ? 'Move paused' : isStopped ? 'Move blocked' : 'Slots are moving'}</h2>
      <progress aria-labelledby="move-title" max={total} value={total - slotsToMove} />
      <p>
        {count(total - slotsToMove)} of {counted(total, 'slot')} moved.{' '}
        {paused && (
          <>
            Continue with <code>holdfast shards resume</code>.
          </>
        )}
        {!isStopped &&
          `At up to ${count(movesPerSecond)} per second, the rest takes at least ${duration(Math.ceil(slotsToMove / movesPerSecond) * 1_000)}.`}{' '}
        {change}
      </p>
      {obstacles.map((obstacle) => (
        <p key={obstacle}>Blocked: {obstacle}.</p>
      ))}
    </section>
  );
}

interface ShardTableProps {
  readonly cluster: Cluster;
  readonly activity: Live<ClusterActivity>;
}

const COLUMNS = ['Shard', 'State', '#Slots', '#Weight', '#Held', '#Waiting', 'Size'];

export function ShardTable({ cluster, activity }: ShardTableProps) {
  const { processes = [] } = activity.value ?? {};
  const isCounted = activity.value?.missing.length === 0;
  const total = ({ name }: Shard, of: 'held' | 'waiters'): string => {
    const reports = processes.flatMap(({ shards }) => shards.filter((one) => one.name === name));
    return isCounted ? count(sum(reports.map((report) => report[of]))) : '–';
  };
  return (
    <Dated staleSince={activity.value && activity.rejection && activity.at}>
      <Table caption="Shards" columns={COLUMNS}>
        {cluster.shards.map((shard) => (
          <tr key={shard.name}>
            <th scope="row">
              {shard.name} <span class="quiet">{shard.engine}</span>
            </th>
            <td>
              <State state={shard.state} />
              {shard.detail && (
                <div class="quiet">
                  <Name text={shard.detail} />
                </div>
              )}
            </td>
            <td class="number">{count(shard.slots)}</td>
            <td class="number">{shard.weight}</td>
            <td class="number">{total(shard, 'held')}</td>
            <td class="number">{total(shard, 'waiters')}</td>
            <td>
              <Size shard={shard} size={sizeOf(processes, shard.name)} />
            </td>
          </tr>
        ))}
      </Table>
    </Dated>
  );
}

function Size({ shard, size }: { readonly shard: Shard; readonly size: StoreSize | undefined }) {
  if (size === undefined) return <span class="quiet">not reported</span>;
  const { bytesInUse, quotaBytes, noSpace } = size;
  const share = bytesInUse / quotaBytes;
  const noQuota = shard.engine === 'etcd' ? 'quota unknown' : 'no quota';
  return (
    <div class="size">
      {quotaBytes > 0 && (
        <meter
          aria-label={`Share of the quota that shard ${shard.name} uses`}
          value={share}
          low={THRESHOLDS.quotaShare}
          high={REJECTING_SHARE}
          optimum={0}
        />
      )}
      <span>
        {noSpace && <b class="bad">Full: </b>}
        {bytes(bytesInUse)} {quotaBytes > 0 ? `of ${bytes(quotaBytes)} (${percent(share)})` : `(${noQuota})`}
      </span>
      <span class="quiet">file {bytes(size.bytes)}</span>
    </div>
  );
}

function Owners({ cluster }: { readonly cluster: Cluster }) {
  const rows = cluster.shards.flatMap(({ name, owners }) => {
    const addresses = [...new Set(owners.map(({ address }) => address))].sort();
    return addresses.map((address) => ({
      name,
      address,
      workers: owners.filter((one) => one.address === address),
    }));
  });
  const unowned = cluster.slots - sum(cluster.shards.map(({ slots }) => slots));
  if (rows.length === 0) return <Empty>No slot has an owner.</Empty>;
  return (
    <>
      <Table caption="Slot owners" columns={['Shard', 'Process', '#Workers', '#Slots', 'State']}>
        {rows.map(({ name, address = 'unknown', workers }) => (
          <tr key={`${name} ${address}`}>
            <th scope="row">{name}</th>
            <td>
              <Name text={address} />
            </td>
            <td class="number">{workers.length}</td>
            <td class="number">{count(sum(workers.map(({ slots }) => slots)))}</td>
            <td>{[...new Set(workers.map(({ state }) => state))].join(', ')}</td>
          </tr>
        ))}
      </Table>
      {unowned > 0 && <p class="warn">Without an owner at the moment: {counted(unowned, 'slot')}.</p>}
    </>
  );
}
