/** `GET /v1/jobs/{name}`, and which jobs a caller sees in the metrics. The listing of jobs is in listing.ts. */
import type { SeesJob } from '../../../../platform/metrics/jobs.ts';
import { Kind } from '../../../../platform/op.ts';
import type { Identity } from '../../../identity/identity.ts';
import type { Exchange } from '../exchange.ts';
import { readQuery } from '../request-target.ts';
import { readLimit } from './listing.ts';
import { OneRequest } from './ops.ts';

/** Adds what is wrong with the query to the exchange's problems. */
export function readJobRequest(exchange: Exchange): OneRequest {
  const given = readQuery(exchange.query, ['limit', 'cursor'], exchange.problems);
  const cursor = given.get('cursor');
  const before = Math.min(Number(cursor ?? 0), Number.MAX_SAFE_INTEGER);
  if (cursor !== undefined && !/^[1-9]\d{0,15}$/.test(cursor))
    exchange.problem('query/cursor', 'must be the nextCursor of an earlier response');
  const request = new OneRequest(Kind.jobGet);
  request.page = { limit: readLimit(exchange, given), before };
  return request;
}

/** An operator monitors all namespaces. Anybody else sees the jobs that it may read. */
export function jobsSeenBy(identity: Identity): SeesJob {
  if (identity.can('operate')) return () => true;
  return (namespace, name) => namespace === identity.namespace && identity.canWith('read', Buffer.from(name));
}
