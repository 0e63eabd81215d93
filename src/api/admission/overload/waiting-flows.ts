/**
 * The callers with waiting new work, ordered by rank. Callers of one rank take turns. Between the two lowest ranks
 * the older request goes first if they are neighbours, because equal callers can have either one.
 */
import { LIMITS } from '../../../platform/limits.ts';
import { type Flow, isMuchLighter, LightAllowance, type Waiting, type WorkFlow } from './flows.ts';

interface Line {
  readonly rank: number;
  /** A flow stays until it comes first, even if nothing of it waits any more. */
  readonly flows: WorkFlow[];
}

export class WaitingFlows {
  /** The number and size of all waiting requests. */
  ops = 0;
  private bytes = 0;
  /** Ops that the next callers get, room or not. */
  owedOps = 0;
  private readonly allowance = new LightAllowance();
  /** The highest rank that found no room, since the last sweep and in the interval before. */
  private heaviest = 0;
  private heaviestBefore = 0;
  /** Sorted by rank. */
  private readonly lines: Line[] = [];

  get isOverfull(): boolean {
    return this.ops > LIMITS.queuedOpsMax || this.bytes > LIMITS.queuedBytesMax;
  }

  get isCalm(): boolean {
    return this.ops + this.heaviest + this.heaviestBefore === 0;
  }

  /** The flow to serve next. */
  get next(): WorkFlow | undefined {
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

  /** The multiple of each bound that the flow may fill: more if it is much lighter than one without room. */
  headroomOf(flow: Flow): number {
    const isLighter = !this.isCalm && isMuchLighter(flow.rank, Math.max(this.heaviest, this.heaviestBefore));
    return isLighter ? 2 : 1;
  }

  foundNoRoom(flow: Flow): void {
    this.heaviest = Math.max(this.heaviest, flow.rank);
  }

  /** Spends the allowance of light callers, or owed ops, on requests without room. False if neither covers them. */
  takeAllowance(flow: Flow, count: number): boolean {
    if (this.allowance.take(flow, count)) return true;
    if (this.owedOps <= 0) return false;
    this.owedOps -= count;
    return true;
  }

  sweep(): void {
    [this.heaviestBefore, this.heaviest, this.owedOps] = [this.heaviest, 0, 0];
    this.allowance.sweep();
  }

  hasOlder(than: number): boolean {
    return this.all().some(({ first }) => first !== undefined && first.receivedAt < than);
  }

  /** Lightest first. */
  all(): WorkFlow[] {
    return this.lineAt(0) === undefined ? [] : this.lines.flatMap(({ flows }) => flows);
  }

  add(flow: WorkFlow, requests: Waiting): void {
    flow.push(requests);
    if (requests.hasRenewal) flow.renewals++;
    this.foundNoRoom(flow);
    this.ops += requests.count;
    this.bytes += requests.size;
    if (!flow.isInLine) this.line(flow);
  }

  shift(flow: WorkFlow): Waiting {
    const requests = flow.shift();
    if (requests.hasRenewal) flow.renewals--;
    this.ops -= requests.count;
    this.bytes -= requests.size;
    return requests;
  }

  /** The flow has had its turn, and lines up again by its present rank. */
  rotate(flow: WorkFlow): void {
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

  private line(flow: WorkFlow): void {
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
