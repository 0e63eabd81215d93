/** Puts the processes of a plan on the cheapest machines of a price list. Pure. */
import { LIMITS } from '../../platform/limits.ts';
import { MEMORY } from './measured.ts';
import type { Prediction } from './model.ts';
import { DEFAULT_LIMITS, type Plan } from './plan.ts';
import type { MachinePrice, Prices } from './prices.ts';

/** What runs on one machine. */
interface Role {
  readonly what: string;
  /** The number of such machines in one cluster. */
  readonly count: number;
  /** The cores that each of them uses at a load. */
  readonly coresAt: (prediction: Prediction) => number;
  /** The memory that each uses, and that it must have with its reserve. */
  readonly usedBytes: number;
  readonly bytes: number;
}

export interface Machines extends Role {
  readonly machine: MachinePrice;
}

export interface Layout {
  readonly machines: readonly Machines[];
  /** The etcd members that run beside an owner. */
  readonly sharedMembers: number;
}

/** No machine of the list is large enough. */
export class NoMachine extends Error {
  override readonly name = 'NoMachine';
}

export const GIB = 1024 ** 3;
/** The share of a machine's memory that may be used. */
const MEMORY_SHARE = 0.7;
/** The model was measured on two cores. With one, the main thread and the worker would wait for each other. */
const PROCESSORS_MIN = 2;
const GATEWAYS = 'Holdfast gateways';

/**
 * A single shard runs on the machines of three owners, if the list has a machine that is large enough for both.
 *
 * @param locks the held locks of one cluster
 * @throws NoMachine
 */
export function layoutOf(plan: Plan, locks: number, hasStandby: boolean, prices: Prices): Layout {
  const { owner, member, gateway } = rolesOf(plan, locks, hasStandby);
  const both: Role = {
    what: 'Holdfast and etcd',
    count: member.count,
    coresAt: (prediction) => owner.coresAt(prediction) + member.coresAt(prediction),
    usedBytes: owner.usedBytes + member.usedBytes,
    bytes: owner.bytes + member.bytes,
  };
  const processorsOf = (role: Role): number =>
    Math.max(PROCESSORS_MIN, Math.ceil(role.coresAt(plan.prediction) / DEFAULT_LIMITS.threadUtilization));
  const isShared = plan.shards === 1 && cheapest(prices, processorsOf(both), both.bytes) !== undefined;
  const roles = isShared ? [both, { ...owner, count: owner.count - both.count }] : [owner, member];
  return {
    machines: [...roles, gateway]
      .filter(({ count }) => count > 0)
      .map((role) => ({ ...role, machine: machineFor(prices, processorsOf(role), role.bytes) })),
    sharedMembers: isShared ? both.count : 0,
  };
}

/** Whether the machines have the cores for a load. Gateways are left out, because a plan adds them as needed. */
export function hasCoresFor({ machines }: Layout, prediction: Prediction): boolean {
  return machines.every(
    ({ what, coresAt, machine }) =>
      what === GATEWAYS || coresAt(prediction) <= DEFAULT_LIMITS.threadUtilization * machine.processors,
  );
}

function rolesOf(
  { processes, shards, gateways }: Plan,
  locks: number,
  hasStandby: boolean,
): Record<'owner' | 'member' | 'gateway', Role> {
  // One owner may be down.
  const share = Math.min(1, (hasStandby ? 2 : 1) / (processes - 1));
  // Without a copy, an owner still keeps room to succeed another.
  const ownerMemoryShare = hasStandby ? LIMITS.standbyLoadMemoryShare : MEMORY_SHARE / 2;
  return {
    owner: {
      what: 'Holdfast',
      count: processes,
      coresAt: ({ cores }) => (cores.front + cores.lanes + cores.other) / processes,
      ...memoryFor(share * locks, 'process', ownerMemoryShare),
    },
    member: {
      what: 'etcd members',
      count: shards * DEFAULT_LIMITS.membersPerShard,
      coresAt: ({ cores }) => cores.etcd / shards,
      ...memoryFor(locks / shards, 'etcd'),
    },
    gateway: {
      what: GATEWAYS,
      count: gateways,
      coresAt: ({ gatewayCores }) => gatewayCores / gateways,
      ...memoryFor(0, 'process'),
    },
  };
}

function memoryFor(
  locks: number,
  of: 'process' | 'etcd',
  share = MEMORY_SHARE,
): Pick<Role, 'usedBytes' | 'bytes'> {
  const more = Math.max(0, locks - MEMORY.locks);
  const usedBytes = MEMORY[`${of}Bytes`] + more * MEMORY[`${of}BytesPerLock`];
  return { usedBytes, bytes: usedBytes / share };
}

function cheapest({ machines }: Prices, processors: number, bytes: number): MachinePrice | undefined {
  return machines
    .filter((one) => one.processors >= processors && one.memoryGib * GIB >= bytes)
    .sort((a, b) => a.hourly - b.hourly)
    .at(0);
}

/** Returns the cheapest machine that is large enough. @throws NoMachine */
export function machineFor(prices: Prices, processors: number, bytes: number): MachinePrice {
  const machine = cheapest(prices, processors, bytes);
  if (machine !== undefined) return machine;
  throw new NoMachine(
    `no machine in the price list has ${processors} processors and ${(bytes / GIB).toFixed(1)} GiB of memory`,
  );
}
