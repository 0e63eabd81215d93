/** `GET /v1/jobs/{name}`, and which jobs a caller sees in the metrics. The listing of jobs is in listing.ts. */
import type { SeesJob } from '../../../../platform/metrics/jobs.ts';
import { Kind } from '../../../../platform/op.ts';
import type { Identity } from '../../../identity/identity.ts';
import type { QueryOf } from '../../../../protocol/openapi/routes.ts';
import { OneRequest } from './ops.ts';

export function jobRequestOf({ limit, cursor }: QueryOf<'getJob'>): OneRequest {
  const request = new OneRequest(Kind.jobGet);
  request.page = { limit, before: Math.min(Number(cursor ?? 0), Number.MAX_SAFE_INTEGER) };
  return request;
}

/** An operator monitors all namespaces. Anybody else sees the jobs that it may read. */
export function jobsSeenBy(identity: Identity): SeesJob {
  if (identity.can('operate')) return () => true;
  return (namespace, name) => namespace === identity.namespace && identity.canWith('read', Buffer.from(name));
}
