/**
 * Measures how much each caller asks for, so that light callers can be served first. A flow is the requests of one
 * connection. Rejected requests count too, so a caller that backs off is served sooner.
 *
 * A flood can consist of thousands of connections that are each as light as a small application. What sets them
 * apart is that their load is new. So a light caller is ranked only by what it asks beyond its usual rate.
 */
import { LIMITS } from '../../../platform/limits.ts';

/** The time over which a caller's usual rate is averaged. */
const USUAL_RATE_MS = 3_000;

/** What to do with the new work among some requests. `check` leaves it to each op's destination. */
export type Verdict = 'admit' | 'check' | 'shed';

/** A frame or batch that waits for admission. */
export interface Waiting {
  /** The number of requests, and their size in bytes. */
  readonly count: number;
  readonly size: number;
  readonly receivedAt: number;
  next: Waiting | undefined;
  take(verdict: Verdict): void;
}

const LEVELS = 33;
const DECAY_STEP_MS = 20;
/** A rate may fluctuate by this factor and still be the usual one. */
const USUAL_MARGIN = 1.5;

/** Whether the demands of two ranks differ by more than fluctuation. */
export function isMuchLighter(rank: number, than: number): boolean {
  const groupLevels = Math.floor(than / LEVELS) - Math.floor(rank / LEVELS);
  return (groupLevels === 0 ? than - rank : groupLevels) >= 2;
}

/** A count of requests in which older ones fade. Under a steady load, it is the rate per second. */
class Demand {
  count = 0;
  /** The average count while the process was calm. */
  private usual = 0;
  private decayedAt = -Infinity;

  /** Rises by one whenever the unusual demand doubles. */
  get level(): number {
    const excused = Math.min(USUAL_MARGIN * this.usual, LIMITS.lightCallerRate);
    return 32 - Math.clz32(Math.max(0, this.count - excused));
  }

  add(requests: number, now: number, isCalm: boolean): void {
    if (now - this.decayedAt >= DECAY_STEP_MS) this.decay(now, isCalm);
    this.count += requests;
  }

  private decay(now: number, isCalm: boolean): void {
    const passedMs = now - this.decayedAt;
    this.count *= Math.exp(-passedMs / 1_000);
    if (isCalm && passedMs < Infinity)
      this.usual += (this.count + 1 - this.usual) * (1 - Math.exp(-passedMs / USUAL_RATE_MS));
    this.decayedAt = now;
  }
}

/** How an operator can recognize a flow. */
export interface FlowName {
  /** Empty without keys. */
  readonly principal: string;
  readonly address: string;
  /** The request id of a WebSocket's handshake, `http`, or `peer` for another process. */
  readonly connection: string;
}

export class Flow {
  readonly name: FlowName;
  /** Its waiting requests, oldest first (waiting-flows.ts). */
  first: Waiting | undefined = undefined;
  last: Waiting | undefined = undefined;
  isInLine = false;
  /** Executes old renewals ahead of the rest. Returns how many requests it has searched, about `opsMax` at most. */
  advanceRenewals: ((receivedBefore: number, opsMax: number) => number) | undefined = undefined;
  private readonly own = new Demand();
  private readonly group: Demand | undefined;

  constructor(name: FlowName, group?: Demand) {
    this.name = name;
    this.group = group;
  }

  /** Lower ranks are served first. The demand of the group decides, and then that of the connection. */
  get rank(): number {
    return (this.group ?? this.own).level * LEVELS + this.own.level;
  }

  get isLight(): boolean {
    return (this.group ?? this.own).count <= LIMITS.lightCallerRate;
  }

  count(requests: number, now: number, isCalm: boolean): void {
    this.own.add(requests, now, isCalm);
    this.group?.add(requests, now, isCalm);
  }
}

export class Flows {
  private readonly groups = new RecentlyUsed<Demand>();
  private readonly overHttp = new RecentlyUsed<Flow>();

  /** A WebSocket keeps its flow for as long as it is open. */
  ofSocket(name: FlowName): Flow {
    return new Flow(name, name.principal === '' ? undefined : this.groupOf(name));
  }

  /**
   * An HTTP connection has only one open request, so a heavy caller opens many. Without keys, the connections
   * from one address therefore form a group.
   */
  ofHttp(principal: string, address: string, port: number): Flow {
    return this.overHttp.get(`${address} ${port} ${principal}`, () => {
      const name = { principal, address, connection: 'http' };
      return new Flow(name, this.groupOf(name));
    });
  }

  private groupOf(name: FlowName): Demand {
    return this.groups.get(groupKeyOf(name), () => new Demand());
  }
}

/** Callers with the same key share their fair part: a principal, or without keys an address. */
export function groupKeyOf({ principal, address }: Omit<FlowName, 'connection'>): string {
  return principal === '' ? `address ${address}` : `principal ${principal}`;
}

/** Remembers at least the last LIMITS.flowsMax keys, and at most twice as many. */
class RecentlyUsed<Value> {
  private newer = new Map<string, Value>();
  private older = new Map<string, Value>();

  get(key: string, create: () => Value): Value {
    let value = this.newer.get(key);
    if (value !== undefined) return value;
    value = this.older.get(key) ?? create();
    if (this.newer.size >= LIMITS.flowsMax) [this.older, this.newer] = [this.newer, new Map()];
    this.newer.set(key, value);
    return value;
  }
}
