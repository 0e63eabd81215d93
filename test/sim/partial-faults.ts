/** Network faults that leave a machine half working. */
import type { Cluster } from './cluster.ts';
import type { ModelConnection } from './world/model-connection.ts';

const LOSS = 0.3;
/** For this long after a fault has healed, the machine's etcd member may still be catching up. */
const LAG_MS = 2_000;

interface PartialFault {
  /** What happens between the machine and its peers. Ports drop only the connections that are opened to them. */
  readonly peers?: 'own port' | 'their ports' | 'incoming' | 'outgoing' | 'cut' | 'loss';
  /** Only one peer is affected. */
  readonly isOneLink?: boolean;
  readonly stores?: 'cut' | 'incoming' | 'loss';
}

export const PARTIAL_FAULTS = {
  'its port is closed': { peers: 'own port' },
  'the ports of its peers are closed to it': { peers: 'their ports' },
  'it is cut off from its peers': { peers: 'cut' },
  'it is cut off from etcd': { stores: 'cut' },
  'it gets no replies from etcd': { stores: 'incoming' },
  'it receives nothing': { peers: 'incoming', stores: 'incoming' },
  'it sends nothing': { peers: 'outgoing', stores: 'cut' },
  'it loses packets': { peers: 'loss', stores: 'loss' },
  'it loses packets of its peers': { peers: 'loss' },
  'it loses packets of etcd': { stores: 'loss' },
  'one link is broken': { peers: 'cut', isOneLink: true },
  'one link loses packets': { peers: 'loss', isOneLink: true },
  'its port is closed to one peer': { peers: 'own port', isOneLink: true },
} satisfies Record<string, PartialFault>;

export type PartialFaultName = keyof typeof PARTIAL_FAULTS;
export const PARTIAL_FAULT_NAMES = Object.keys(PARTIAL_FAULTS) as PartialFaultName[];

/** Returns the function that heals the fault. */
export function beginPartialFault(cluster: Cluster, name: PartialFaultName, machine: number): () => void {
  const { peers, stores, isOneLink }: PartialFault = PARTIAL_FAULTS[name];
  const { network, machines, scheduler } = cluster;
  const others = [...machines.keys()]
    .filter((other) => other !== machine)
    .slice(0, isOneLink ? 1 : undefined);
  const connections = stores === undefined ? [] : [...(machines[machine]?.connections ?? [])];
  scheduler.note(`machine ${machine}: ${name}`);
  for (const other of others) {
    if (peers === 'own port') network.closePort(other, machine);
    if (peers === 'their ports') network.closePort(machine, other);
    if (peers === 'incoming' || peers === 'cut') network.cut(other, machine);
    if (peers === 'outgoing' || peers === 'cut') network.cut(machine, other);
    if (peers === 'loss') network.losePackets(machine, other, LOSS);
  }
  for (const connection of connections) {
    if (stores === 'cut') connection.partitioned = true;
    if (stores === 'incoming') connection.deaf = true;
    if (stores === 'loss') connection.loss = LOSS;
  }
  return () => {
    for (const other of others) network.reconnect(machine, other);
    for (const other of others) network.reconnect(other, machine);
    for (const connection of connections) healWithLag(cluster, connection);
  };
}

function healWithLag(cluster: Cluster, connection: ModelConnection): void {
  connection.heal();
  connection.faults = { ...cluster.storeFaults, stall: 1, lateMsMax: LAG_MS };
  cluster.scheduler.after(
    LAG_MS,
    'a member has caught up',
    () => void (connection.faults = cluster.storeFaults),
  );
}
