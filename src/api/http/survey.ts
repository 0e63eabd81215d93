/**
 * Asks lanes or processes the same question, and answers the request with what they know.
 *
 *   asking ─ all have answered, or LIMITS.topWaitMs are over ─► answered
 *
 * Processes that did not answer by then, or don't know the question, are listed as missing.
 */
import type { Timer } from '../../platform/clock.ts';
import type { ErrorCode } from '../../platform/errors.ts';
import { LIMITS } from '../../platform/limits.ts';
import type { Op } from '../../platform/op.ts';
import { Answer, type AnswerBytes, readAnswer } from '../../protocol/binary/response.ts';
import type { TermInfo } from '../../worker/channel/messages.ts';
import type { Connection } from '../connections.ts';
import type { Exchange } from './exchange.ts';
import type { HttpContext } from './handlers/ops.ts';

/** A lane that is asked. */
export interface Asked {
  readonly process: string;
  /** undefined: a lane of this process. */
  readonly term: TermInfo | undefined;
  readonly lane: number;
}

export interface Questioning<Found> {
  readonly asked: readonly Asked[];
  /** undefined: the process is of a version that doesn't know the question. */
  read(answer: Answer): Found | undefined;
  /** Returns the answer to the request, which also gets `missing`. */
  result(found: readonly Found[]): object;
}

/** The lanes of other processes that have a term, each once. */
export function lanesOfOthers({ routing }: HttpContext, process: string): Asked[] {
  const others = new Map<string, Asked>();
  for (const { info } of routing.map.living()) {
    if (info.process === process) continue;
    others.set(`${info.process} ${info.lane}`, { process: info.process, term: info, lane: info.lane });
  }
  return [...others.values()];
}

export class Survey<Found> implements Connection {
  private readonly context: HttpContext;
  private readonly exchange: Exchange;
  private readonly questioning: Questioning<Found>;
  private readonly number: number;
  private readonly askedAt: number;
  /** The lanes that have not answered, by the id of their op. */
  private readonly open = new Map<number, Asked>();
  /** Ids of processes. */
  private readonly missing = new Set<string>();
  private readonly found: Found[] = [];
  private readonly answer = new Answer();
  private readonly timer: Timer;

  constructor(context: HttpContext, exchange: Exchange, questioning: Questioning<Found>) {
    this.context = context;
    this.exchange = exchange;
    this.questioning = questioning;
    this.askedAt = context.clock.now();
    this.number = context.connections.add(this);
    this.timer = context.clock.after(LIMITS.topWaitMs, () => exchange.guard(() => this.finish()));
    exchange.onAbort = () => this.leave();
  }

  ask(op: Op): void {
    const { routing, connections } = this.context;
    const { asked } = this.questioning;
    if (connections.full(asked.length)) return this.fail('overloaded');
    if (asked.length === 0) return this.finish();
    connections.open += asked.length;
    for (const [id, one] of asked.entries()) this.open.set(id, one);
    op.connection = this.number;
    op.receivedAt = this.askedAt;
    for (const [id, { term, lane }] of asked.entries()) {
      op.id = id;
      if (term === undefined) routing.submitTo(lane, op);
      else if (routing.forwardList(term, op) !== 'taken') this.miss(id);
    }
  }

  answers(source: AnswerBytes, from: number, end: number): void {
    for (let at = from; at < end;) {
      at = readAnswer(source, at, this.answer);
      const found = this.answer.code === 0 ? this.questioning.read(this.answer) : undefined;
      if (found === undefined) this.miss(this.answer.id);
      else {
        this.found.push(found);
        this.close(this.answer.id);
      }
    }
  }

  refuse(id: number, _code: ErrorCode): void {
    this.miss(id);
  }

  flush(): void {}

  /** It has a timer of its own. */
  sweep(): void {}

  shutDown(): void {
    this.fail('draining');
  }

  private miss(id: number): void {
    const asked = this.open.get(id);
    if (asked !== undefined) this.missing.add(asked.process);
    this.close(id);
  }

  private close(id: number): void {
    if (!this.open.delete(id)) return;
    this.context.connections.open--;
    if (this.open.size === 0) this.finish();
  }

  private finish(): void {
    for (const { process } of this.open.values()) this.missing.add(process);
    this.leave();
    const result = this.questioning.result(this.found);
    this.exchange.json(200, JSON.stringify({ ...result, missing: [...this.missing] }));
  }

  private fail(code: ErrorCode): void {
    this.leave();
    this.exchange.fault(code);
  }

  private leave(): void {
    this.timer.cancel();
    const { connections } = this.context;
    connections.remove(this.number);
    connections.open -= this.open.size;
    this.open.clear();
  }
}
