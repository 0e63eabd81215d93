/**
 * The faults of one machine, as rules of the router. They all hit the first machine, which is the hardest to lose
 * because every process begins with its member of etcd.
 */
import { addressOf } from './hosts.ts';

export const VICTIM = 1;
/** The machine of etcd's leader, by the role of the victim's member. The broken link leads to neither. */
export const LEADER = { leader: VICTIM, follower: 3 };
export type Role = keyof typeof LEADER;

export interface Fault {
  readonly rules: readonly string[];
  readonly losesPower?: true;
  /** The victim's member misses entries. Its peer port heals last, so that it returns while it still lags. */
  readonly lags?: true;
}

const IN = `ip daddr ${addressOf(VICTIM)}`;
const OUT = `ip saddr ${addressOf(VICTIM)}`;
const TO_PEER = `${OUT} ip daddr ${addressOf(2)}`;
const FROM_PEER = `${IN} ip saddr ${addressOf(2)}`;
const PORTS = 'tcp dport { 2379, 2380, 7420 }';
const LOSS = 'numgen random mod 100 < 30';

const drop = (packets: string, ...directions: string[]): string[] =>
  directions.map((direction) => `${direction} ${packets} drop`);

export const LAGGING = drop('tcp dport 2380', IN, OUT);

export const FAULTS = {
  'power-loss': { rules: [], losesPower: true, lags: true },
  'all-packets-in': { rules: drop('', IN), lags: true },
  'all-packets-out': { rules: drop('', OUT), lags: true },
  'all-ports-in': { rules: drop(PORTS, IN), lags: true },
  'all-ports-out': { rules: drop(PORTS, OUT), lags: true },
  'port-7420-in': { rules: drop('tcp dport 7420', IN) },
  'port-7420-out': { rules: drop('tcp dport 7420', OUT) },
  'port-2379-in': { rules: drop('tcp dport 2379', IN) },
  'port-2379-out': { rules: drop('tcp dport 2379', OUT) },
  'port-2380-in': { rules: drop('tcp dport 2380', IN) },
  'port-2380-out': { rules: drop('tcp dport 2380', OUT) },
  'only-etcd': { rules: drop('tcp dport { 2379, 2380 }', IN, OUT), lags: true },
  'packet-loss': { rules: drop(LOSS, IN, OUT) },
  'packet-loss-in': { rules: drop(LOSS, IN) },
  'packet-loss-out': { rules: drop(LOSS, OUT) },
  'broken-link': { rules: drop('', TO_PEER, FROM_PEER) },
  'broken-link-one-way': { rules: drop(PORTS, TO_PEER) },
} satisfies Record<string, Fault>;

export type FaultName = keyof typeof FAULTS;

/** For these, only safety and recovery are promised. */
export const RANDOM_FAULTS: readonly FaultName[] = ['packet-loss', 'packet-loss-in', 'packet-loss-out'];

/** These cases run in the first level of CI. */
export const COMMON: readonly [FaultName, Role][] = [
  ['all-ports-in', 'follower'],
  ['broken-link', 'follower'],
];
