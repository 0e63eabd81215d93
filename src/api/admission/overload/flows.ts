/**
 * Ranks callers by their demand, so that light ones are served first. Each connection has two flows, its new work and
 * its upkeep, which are measured and queued apart. Shed requests count too, so a caller that backs off is served sooner.
 */
import { LIMITS } from '../../../platform/limits.ts';
import type { OverloadReason } from '../../../platform/metrics/overload-reasons.ts';
import { isUpkeep } from '../../../platform/op.ts';
import { Demand, RecentCallers } from '../../../platform/tables/demand.ts';

/** What to do with some requests. */
export interface Verdict {
  /**
   * `check` rejects the new work whose destination has no room, and `shed` all new work. Only `shedAll` rejects upkeep.
   */
  readonly action: 'admit' | 'check' | 'shed' | 'shedAll';
  /** Reported for the ops that are rejected. */
  readonly reason: OverloadReason;
}

/** Only the caps can still reject these. */
export const ADMIT: Verdict = { action: 'admit', reason: 'open_requests' };
export const CHECK: Verdict = { action: 'check', reason: 'worker_busy' };
export const shedFor = (reason: OverloadReason): Verdict => ({ action: 'shed', reason });
export const shedAllFor = (reason: OverloadReason): Verdict => ({ action: 'shedAll', reason });

/** Whether the verdict rejects every op of this kind. */
export function sheds({ action }: Verdict, kind: number): boolean {
  return action === 'shedAll' || (action === 'shed' && !isUpkeep(kind));
}

/** A caller's turn. Its responses can then share a write. */
export const TURN_OPS = 256;

/** A frame, a batch, or the further steps of a request, which wait for admission. */
export interface Waiting {
  /** The number of requests, and their size in bytes. */
  readonly count: number;
  readonly size: number;
  readonly receivedAt: number;
  /** Whether new work has upkeep among it, and renewals in particular. */
  readonly hasUpkeep?: boolean;
  readonly hasRenewal?: boolean;
  next: Waiting | undefined;
  /** Called when new work leaves its queue. It may still have to follow upkeep before it is taken. */
  dequeued?(): void;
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
  /** Its waiting requests, oldest first, and their number. */
  first: Waiting | undefined = undefined;
  ops = 0;
  private last: Waiting | undefined = undefined;
  private readonly own = new Rate();
  private readonly groupRate: Rate | undefined;

  constructor(groupRate?: Rate) {
    this.groupRate = groupRate;
  }

  /** Lower ranks are served first. The demand of the group decides, and then that of the connection. */
  get rank(): number {
    return (this.groupRate ?? this.own).level * LEVELS + this.own.level;
  }

  get isLight(): boolean {
    return (this.groupRate ?? this.own).recent.value <= LIMITS.lightCallerRate;
  }

  count(requests: number, now: number, isCalm: boolean): void {
    this.own.add(requests, now, isCalm);
    this.groupRate?.add(requests, now, isCalm);
  }

  push(requests: Waiting): void {
    if (this.last === undefined) this.first = requests;
    else this.last.next = requests;
    this.last = requests;
    this.ops += requests.count;
  }

  shift(): Waiting {
    const requests = this.first!;
    this.first = requests.next;
    if (this.first === undefined) this.last = undefined;
    this.ops -= requests.count;
    return requests;
  }
}

/** The upkeep of a connection. */
export class UpkeepFlow extends Flow {
  readonly group: string;
  /** Its position while it waits (waiting-upkeep.ts). */
  classRank = 0;
  credit = 0;
  weight = 0;

  constructor(group: string) {
    super();
    this.group = group;
  }
}

/** The new work of a connection. */
export class WorkFlow extends Flow {
  readonly name: FlowName;
  readonly upkeep: UpkeepFlow;
  /** How many of its waiting frames have renewals, and whether it has a position (waiting-flows.ts). */
  renewals = 0;
  isInLine = false;
  private stepFlow: StepFlow | undefined = undefined;

  constructor(name: FlowName, groupRate?: Rate) {
    super(groupRate);
    this.name = name;
    this.upkeep = new UpkeepFlow(groupKeyOf(name));
  }

  get steps(): StepFlow {
    return (this.stepFlow ??= new StepFlow(this));
  }
}

/**
 * The further steps of a connection's admitted new work. They have the connection's rank, but a queue of their own:
 * among its frames they would wait twice for the same backlog, and a late renewal would take them along as upkeep.
 */
export class StepFlow extends WorkFlow {
  private readonly requests: WorkFlow;

  constructor(requests: WorkFlow) {
    super(requests.name);
    this.requests = requests;
  }

  override get rank(): number {
    return this.requests.rank;
  }

  override get isLight(): boolean {
    return this.requests.isLight;
  }
}

/** The ops of light callers that are admitted without room, between two sweeps. */
export class LightAllowance {
  private ops = 0;

  take(flow: Flow, count: number): boolean {
    // Each connection of a flood may be light. Those can't use up the share of callers that ask no more than usual.
    const opsMax = flow.rank === 0 ? 2 * LIMITS.lightOpsMax : LIMITS.lightOpsMax;
    if (!flow.isLight || this.ops + count > opsMax) return false;
    this.ops += count;
    return true;
  }

  sweep(): void {
    this.ops = 0;
  }
}

export class Flows {
  private readonly groups = new RecentCallers<Rate>();
  private readonly overHttp = new RecentCallers<WorkFlow>();

  /** A WebSocket keeps its flow for as long as it is open. */
  ofSocket(name: FlowName): WorkFlow {
    return name.principal === '' ? new WorkFlow(name) : this.inGroup(name);
  }

  /** An HTTP connection has only one open request, so a heavy caller opens many. They always form a group. */
  ofHttp(principal: string, address: string, port: number): WorkFlow {
    const key = `${address} ${port} ${principal}`;
    return this.overHttp.get(key, () => this.inGroup({ principal, address, connection: 'http' }));
  }

  private inGroup(name: FlowName): WorkFlow {
    const group = this.groups.get(groupKeyOf(name), () => new Rate());
    return new WorkFlow(name, group);
  }
}

/** Callers with the same key share their fair part: a principal, or without keys an address. */
export function groupKeyOf({ principal, address }: Omit<FlowName, 'connection'>): string {
  return principal === '' ? `address ${address}` : `principal ${principal}`;
}
