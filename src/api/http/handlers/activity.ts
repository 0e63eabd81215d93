/**
 * `GET /v1/activity`: the activity counters since startup, of this process or of every process in the
 * cluster.
 */
import { activityQuery, readActivity } from '../../../protocol/binary/activity.ts';
import type { Exchange } from '../exchange.ts';
import type { HttpContext } from './ops.ts';
import { readQuery } from '../request-target.ts';
import { type Asked, workersOfOthers, Survey } from '../survey.ts';

export interface ActivityContext extends HttpContext {
  /** Id of this process. */
  readonly process: string;
  /** Returns this process's activity counters as JSON. */
  readonly activity: () => string;
}

export function submitActivity(context: ActivityContext, exchange: Exchange): void {
  const scope = readQuery(exchange.query, ['scope'], exchange.problems).get('scope') ?? 'process';
  if (!['process', 'cluster'].includes(scope)) exchange.problem('query/scope', 'must be process or cluster');
  if (exchange.problems.length > 0) return exchange.malformed();
  if (scope === 'process') return exchange.json(200, context.activity());
  const own = JSON.parse(context.activity()) as object;
  // One worker per process is enough to reach that process.
  const others = new Map(workersOfOthers(context, context.process).map((worker) => [worker.process, worker]));
  const asked: Asked[] = [...others.values()];
  const result = (found: readonly object[]): object => ({ processes: [own, ...found] });
  new Survey(context, exchange, { asked, read: readActivity, result }).ask(activityQuery());
}
