/** The callers with waiting requests, ordered by rank. Callers of one rank take turns. */
import { LIMITS } from '../../platform/limits.ts';
import type { Flow, Waiting } from './flows.ts';

export class WaitingFlows {
  /** The number and size of all waiting requests. */
  ops = 0;
  private bytes = 0;
  /** Sorted. A flow stays in its line until it comes first, even if nothing of it waits any more. */
  private readonly lines: { readonly rank: number; readonly flows: Flow[] }[] = [];

  get isOverfull(): boolean {
    return this.ops > LIMITS.queuedOpsMax || this.bytes > LIMITS.queuedBytesMax;
  }

  get lowestRank(): number {
    return this.lightest === undefined ? Infinity : this.lines[0].rank;
  }

  /** The flow to serve next. */
  get lightest(): Flow | undefined {
    while (this.lines.length > 0 && this.lines[0].flows[0].first === undefined) this.removeFirst();
    return this.lines[0]?.flows[0];
  }

  /** Lightest first. */
  all(): Flow[] {
    return this.lightest === undefined ? [] : this.lines.flatMap(({ flows }) => flows);
  }

  add(flow: Flow, requests: Waiting): void {
    if (flow.last === undefined) flow.first = requests;
    else flow.last.next = requests;
    flow.last = requests;
    this.ops += requests.count;
    this.bytes += requests.size;
    if (!flow.isInLine) this.line(flow);
  }

  shift(flow: Flow): Waiting {
    const requests = flow.first!;
    flow.first = requests.next;
    if (flow.first === undefined) flow.last = undefined;
    this.ops -= requests.count;
    this.bytes -= requests.size;
    return requests;
  }

  /** The lightest flow has had its turn, and lines up again by its present rank. */
  rotate(flow: Flow): void {
    if (this.lines[0]?.flows[0] !== flow) return;
    this.removeFirst();
    if (flow.first !== undefined) this.line(flow);
  }

  private line(flow: Flow): void {
    const { lines } = this;
    const { rank } = flow;
    const at = lines.findLastIndex((line) => line.rank <= rank);
    if (at >= 0 && lines[at].rank === rank) lines[at].flows.push(flow);
    else lines.splice(at + 1, 0, { rank, flows: [flow] });
    flow.isInLine = true;
  }

  private removeFirst(): void {
    const { flows } = this.lines[0];
    flows.shift()!.isInLine = false;
    if (flows.length === 0) this.lines.shift();
  }
}
