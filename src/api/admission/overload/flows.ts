/**
 * Ranks callers by their demand, so that light ones are served first. Each connection has two flows, its new work and
 * its upkeep, which are measured and queued apart. Shed requests count too, so a caller that backs off is served sooner.
 */
import { crc32 } from 'node:zlib';
import { LIMITS } from '../../../platform/limits.ts';
import type { OverloadReason } from '../../../platform/metrics/overload-reasons.ts';
import { Demand, RecentCallers } from '../../../platform/tables/demand.ts';
import { ExcessUpkeep, Misses } from './upkeep.ts';

/** What to do with the new work among some requests. Their upkeep passes, unless it is in excess (upkeep.ts). */
export interface Verdict {
  /** `check` admits the ops whose destinations have room. `hurry` lets them use the room of upkeep too. */
  readonly action: 'admit' | 'check' | 'hurry' | 'shed';
  /** Reported for the ops that are rejected. */
  readonly reason: OverloadReason;
}

/** Only the caps can still reject these. */
export const ADMIT: Verdict = { action: 'admit', reason: 'open_requests' };
export const CHECK: Verdict = { action: 'check', reason: 'worker_busy' };
export const HURRY: Verdict = { action: 'hurry', reason: 'before_renewal' };
export const shedFor = (reason: OverloadReason): Verdict => ({ action: 'shed', reason });

/** A frame or batch that waits for admission. */
export interface Waiting {
  /** The number of requests, and their size in bytes. */
  readonly count: number;
  readonly size: number;
  readonly receivedAt: number;
  readonly hasRenewal: boolean;
  next: Waiting | undefined;
  take(verdict: Verdict): void;
}

/** How an operator can recognize a connection. */
export interface FlowName {
  /** Empty without keys. */
  readonly principal: string;
  readonly address: string;
  /** The request id of a WebSocket's handshake, `http`, or `peer` for another process. */
  readonly connection: string;
}

const LEVELS = 33;

/** Whether the demands of two ranks differ by more than fluctuation. */
export function isMuchLighter(rank: number, than: number): boolean {
  const groupLevels = Math.floor(than / LEVELS) - Math.floor(rank / LEVELS);
  return (groupLevels === 0 ? than - rank : groupLevels) >= 2;
}

/**
 * Requests per second. A flood can consist of thousands of connections that are each as light as a small application.
 * What sets them apart is that their load is new, so a light caller is ranked by what it asks beyond its usual rate.
 */
class Rate {
  readonly recent = new Demand(1_000);
  /** The requests in 3 s of the time in which nobody waited. Half of that is the usual rate with a margin. */
  private readonly usual = new Demand(3_000);
  /** The clock of `usual`. It stands still while others wait, so that a long flood doesn't erase the usual rate. */
  private calmMs = 0;
  private addedAt = 0;

  /** Rises by one whenever the unusual demand doubles. */
  get level(): number {
    const excused = Math.min(this.usual.value / 2, LIMITS.lightCallerRate);
    return 32 - Math.clz32(Math.max(0, this.recent.value - excused));
  }

  add(requests: number, now: number, isCalm: boolean): void {
    this.recent.add(requests, now);
    if (isCalm) this.usual.add(requests, (this.calmMs += now - this.addedAt));
    this.addedAt = now;
  }
}

export class Flow {
  readonly queue: 'upkeep' | 'work' = 'upkeep';
  /** The flow whose earlier requests go first: an acquire must not overtake the release before it. */
  readonly upkeep: Flow | undefined = undefined;
  /** Its waiting requests, oldest first, and how many of these frames have renewals (waiting-flows.ts). */
  first: Waiting | undefined = undefined;
  last: Waiting | undefined = undefined;
  renewals = 0;
  isInLine = false;
  private readonly own = new Rate();
  private readonly group: Rate | undefined;

  constructor(group?: Rate) {
    this.group = group;
  }

  /** Lower ranks are served first. The demand of the group decides, and then that of the connection. */
  get rank(): number {
    return (this.group ?? this.own).level * LEVELS + this.own.level;
  }

  get isLight(): boolean {
    return (this.group ?? this.own).recent.value <= LIMITS.lightCallerRate;
  }

  count(requests: number, now: number, isCalm: boolean): void {
    this.own.add(requests, now, isCalm);
    this.group?.add(requests, now, isCalm);
  }
}

/** The new work of a connection. */
export class WorkFlow extends Flow {
  readonly name: FlowName;
  override readonly queue = 'work';
  override readonly upkeep = new Flow();
  readonly misses: Misses;

  constructor(name: FlowName, excess?: ExcessUpkeep, group?: Rate) {
    super(group);
    this.misses = new Misses(excess);
    this.name = name;
  }
}

export class Flows {
  readonly excess = new ExcessUpkeep();
  private readonly groups = new RecentCallers<Rate>();
  private readonly overHttp = new RecentCallers<WorkFlow>();

  /** A WebSocket keeps its flow for as long as it is open. */
  ofSocket(name: FlowName): WorkFlow {
    return name.principal === '' ? new WorkFlow(name, this.excess) : this.inGroup(name);
  }

  /** An HTTP connection has only one open request, so a heavy caller opens many. They always form a group. */
  ofHttp(principal: string, address: string, port: number): WorkFlow {
    const key = `${address} ${port} ${principal}`;
    return this.overHttp.get(key, () => this.inGroup({ principal, address, connection: 'http' }));
  }

  /**
   * Stands in for an HTTP connection where the listener reports no ports, and some connection of the `shared` flow
   * keeps finding no claim. Each claim is then judged by its own responses, so that the others keep their locks.
   */
  ofClaim(shared: WorkFlow, claim: string): WorkFlow {
    const flow = this.ofHttp(shared.name.principal, shared.name.address, -1 - crc32(claim));
    flow.misses.parent = shared.misses;
    return flow;
  }

  private inGroup(name: FlowName): WorkFlow {
    const group = this.groups.get(groupKeyOf(name), () => new Rate());
    return new WorkFlow(name, this.excess, group);
  }
}

/** Callers with the same key share their fair part: a principal, or without keys an address. */
export function groupKeyOf({ principal, address }: Omit<FlowName, 'connection'>): string {
  return principal === '' ? `address ${address}` : `principal ${principal}`;
}
