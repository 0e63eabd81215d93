/**
 * The callers with waiting requests, ordered by rank. Callers of one rank take turns. Between the two lowest ranks
 * the older request goes first if they are neighbours, because equal callers can have either one.
 */
import { LIMITS } from '../../../platform/limits.ts';
import { type Flow, isMuchLighter, type Waiting } from './flows.ts';

interface Line {
  readonly rank: number;
  /** A flow stays until it comes first, even if nothing of it waits any more. */
  readonly flows: Flow[];
}

export interface QueuePolicy {
  /** The multiple of each bound up to which a flow is admitted. It may be much lighter than one without room. */
  headroom(isLighter: boolean): number;
  /** Whether this queue starts the state `shedding`, and is kept short in it. */
  readonly isShed: boolean;
}

export class WaitingFlows {
  readonly policy: QueuePolicy;
  /** The number and size of all waiting requests. */
  ops = 0;
  private bytes = 0;
  /** Ops that the next callers get, room or not. */
  owedOps = 0;
  /** Ops of light callers that were admitted without room since the last sweep. */
  private lightOps = 0;
  /** The highest rank that found no room, since the last sweep and in the interval before. */
  private heaviest = 0;
  private heaviestBefore = 0;
  /** Sorted by rank. */
  private readonly lines: Line[] = [];

  constructor(policy: QueuePolicy) {
    this.policy = policy;
  }

  get isOverfull(): boolean {
    return this.ops > LIMITS.queuedOpsMax || this.bytes > LIMITS.queuedBytesMax;
  }

  get isCalm(): boolean {
    return this.ops + this.heaviest + this.heaviestBefore === 0;
  }

  /** The flow to serve next. */
  get next(): Flow | undefined {
    const first = this.lineAt(0);
    const second = this.lineAt(1);
    if (first === undefined || second === undefined || isMuchLighter(first.rank, second.rank))
      return first?.flows[0];
    const [lighter, heavier] = [first.flows[0], second.flows[0]];
    return heavier.first!.receivedAt < lighter.first!.receivedAt ? heavier : lighter;
  }

  /** Whether new requests of the flow go before all that wait. */
  isAhead(flow: Flow): boolean {
    if (this.ops === 0) return true;
    return flow.first === undefined && isMuchLighter(flow.rank, this.lineAt(0)!.rank);
  }

  headroomOf(flow: Flow): number {
    const isLighter = !this.isCalm && isMuchLighter(flow.rank, Math.max(this.heaviest, this.heaviestBefore));
    return this.policy.headroom(isLighter);
  }

  foundNoRoom(flow: Flow): void {
    this.heaviest = Math.max(this.heaviest, flow.rank);
  }

  /** Spends the allowance of light callers, or owed ops, on requests without room. False if neither covers them. */
  takeAllowance(flow: Flow, count: number): boolean {
    // Each connection of a flood may be light. Those can't use up the share of callers that ask no more than usual.
    const opsMax = flow.rank === 0 ? 2 * LIMITS.lightOpsMax : LIMITS.lightOpsMax;
    if (flow.isLight && this.lightOps + count <= opsMax) this.lightOps += count;
    else if (this.owedOps > 0) this.owedOps -= count;
    else return false;
    return true;
  }

  sweep(): void {
    [this.heaviestBefore, this.heaviest, this.lightOps, this.owedOps] = [this.heaviest, 0, 0, 0];
  }

  hasOlder(than: number): boolean {
    return this.all().some(({ first }) => first !== undefined && first.receivedAt < than);
  }

  /** Lightest first. */
  all(): Flow[] {
    return this.lineAt(0) === undefined ? [] : this.lines.flatMap(({ flows }) => flows);
  }

  add(flow: Flow, requests: Waiting): void {
    if (flow.last === undefined) flow.first = requests;
    else flow.last.next = requests;
    flow.last = requests;
    if (requests.hasRenewal) flow.renewals++;
    this.foundNoRoom(flow);
    this.ops += requests.count;
    this.bytes += requests.size;
    if (!flow.isInLine) this.line(flow);
  }

  shift(flow: Flow): Waiting {
    const requests = flow.first!;
    flow.first = requests.next;
    if (flow.first === undefined) flow.last = undefined;
    if (requests.hasRenewal) flow.renewals--;
    this.ops -= requests.count;
    this.bytes -= requests.size;
    return requests;
  }

  /** The flow has had its turn, and lines up again by its present rank. */
  rotate(flow: Flow): void {
    const index = this.lines.findIndex(({ flows }) => flows[0] === flow);
    if (index < 0) return;
    this.removeFirst(index);
    if (flow.first !== undefined) this.line(flow);
  }

  /** Returns a line whose first flow has waiting requests. */
  private lineAt(index: number): Line | undefined {
    while (index < this.lines.length && this.lines[index].flows[0].first === undefined)
      this.removeFirst(index);
    return this.lines.at(index);
  }

  private line(flow: Flow): void {
    const { lines } = this;
    const { rank } = flow;
    const at = lines.findLastIndex((line) => line.rank <= rank);
    if (at >= 0 && lines[at].rank === rank) lines[at].flows.push(flow);
    else lines.splice(at + 1, 0, { rank, flows: [flow] });
    flow.isInLine = true;
  }

  private removeFirst(index: number): void {
    const { flows } = this.lines[index];
    flows.shift()!.isInLine = false;
    if (flows.length === 0) this.lines.splice(index, 1);
  }
}
