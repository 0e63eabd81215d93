/**
 * Sends the same query to several workers or processes, and responds with the merged results.
 *
 *   querying ─ all have responded, or LIMITS.topWaitMs has passed ─► responded
 *
 * Processes that have not responded by then are listed as missing.
 */
import type { Timer } from '../../../../platform/clock.ts';
import type { ErrorCode } from '../../../../platform/errors.ts';
import { LIMITS } from '../../../../platform/limits.ts';
import type { Op } from '../../../../platform/op.ts';
import { readJsonResponse } from '../../../../protocol/binary/json-response.ts';
import { OpResponse, type ResponseBytes, readResponse } from '../../../../protocol/binary/response.ts';
import type { TermInfo } from '../../../../worker/channel/messages.ts';
import type { Connection } from '../../../connections/connections.ts';
import type { Exchange } from '../exchange.ts';
import type { HttpContext } from './ops.ts';

/** A worker to query. */
export interface Asked {
  readonly process: string;
  /** undefined for a local worker. */
  readonly term: TermInfo | undefined;
  readonly worker: number;
}

export interface SurveyQuery<Found> {
  readonly asked: readonly Asked[];
  /** Adapts the op to one worker, just before it is sent. */
  prepare?(op: Op, asked: Asked): void;
  /** Builds the response body. `silent` has the ids of the processes that did not respond. */
  result(found: readonly Found[], silent: readonly string[]): object | Promise<object>;
}

export interface WorkersContext extends HttpContext {
  readonly workers: number;
  /** Id of this process. */
  readonly process: string;
}

export function allWorkers(context: WorkersContext): Asked[] {
  const { workers, process } = context;
  const own = Array.from({ length: workers }, (_, worker): Asked => ({ process, term: undefined, worker }));
  return [...own, ...workersOfOthers(context, process)];
}

/**
 * What a report on all slots lacks: the processes that did not respond, or else `slots` if the responses leave some
 * out, as during a takeover.
 */
export function missingOf(
  { routing }: HttpContext,
  found: readonly { readonly slots?: readonly number[] }[],
  silent: readonly string[],
): readonly string[] {
  if (silent.length > 0) return silent;
  if (routing.lacksOwner()) return ['slots'];
  if (found.some(({ slots }) => slots === undefined)) return [];
  const covered = new Set(found.flatMap(({ slots }) => slots!));
  for (let slot = 0; slot < routing.slots; slot++)
    if (routing.hasSlot(slot) && !covered.has(slot)) return ['slots'];
  return [];
}

/** The workers of other processes that have a term, each once. */
export function workersOfOthers({ routing }: HttpContext, process: string): Asked[] {
  const others = new Map<string, Asked>();
  for (const { info } of routing.map.living()) {
    if (info.process === process) continue;
    others.set(`${info.process} ${info.worker}`, { process: info.process, term: info, worker: info.worker });
  }
  return [...others.values()];
}

export class Survey<Found> implements Connection {
  private readonly context: HttpContext;
  private readonly exchange: Exchange;
  private readonly surveyQuery: SurveyQuery<Found>;
  private readonly number: number;
  private readonly askedAt: number;
  /** The workers that have not responded yet, by the id of their op. */
  private readonly open = new Map<number, Asked>();
  /** Ids of the processes that failed to respond. */
  private readonly missing = new Set<string>();
  private readonly found: Found[] = [];
  private readonly response = new OpResponse();
  private readonly timer: Timer;

  constructor(context: HttpContext, exchange: Exchange, surveyQuery: SurveyQuery<Found>) {
    this.context = context;
    this.exchange = exchange;
    this.surveyQuery = surveyQuery;
    this.askedAt = context.clock.now();
    this.number = context.connections.add(this);
    this.timer = context.clock.after(LIMITS.topWaitMs, () => exchange.guard(() => this.finish()));
    exchange.onAbort = () => this.leave();
  }

  ask(op: Op): void {
    const { routing, connections } = this.context;
    const { asked } = this.surveyQuery;
    if (connections.full(asked.length)) return this.fail(connections.overloaded());
    if (asked.length === 0) return this.finish();
    connections.open += asked.length;
    for (const [id, one] of asked.entries()) this.open.set(id, one);
    op.connection = this.number;
    op.receivedAt = this.askedAt;
    for (const [id, { term, worker }] of asked.entries()) {
      op.id = id;
      this.surveyQuery.prepare?.(op, asked[id]);
      if (term === undefined) routing.submitTo(worker, op);
      else if (routing.forwardList(term, op) !== 'taken') this.miss(id);
    }
  }

  responses(source: ResponseBytes, from: number, end: number): void {
    for (let at = from; at < end;) {
      at = readResponse(source, at, this.response);
      const found = this.response.code === 0 ? readJsonResponse<Found>(this.response) : undefined;
      if (found === undefined) this.miss(this.response.id);
      else {
        this.found.push(found);
        this.close(this.response.id);
      }
    }
  }

  reject(id: number, _code: ErrorCode): void {
    this.miss(id);
  }

  flush(): void {}

  /** Nothing to do: a survey has its own timer. */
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
    this.respond().catch((error: unknown) => this.exchange.crashed(error));
  }

  private async respond(): Promise<void> {
    if (!this.exchange.waiting) return;
    const result = await this.surveyQuery.result(this.found, [...this.missing]);
    this.exchange.json(200, JSON.stringify(result));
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
