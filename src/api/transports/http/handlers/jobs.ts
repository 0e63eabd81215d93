/** `GET /v1/jobs/{name}`. The listing of jobs is in listing.ts. */
import { Kind } from '../../../../platform/op.ts';
import type { QueryOf } from '../../../../protocol/openapi/routes.ts';
import { OneRequest } from './ops.ts';

export function jobRequestOf({ limit, cursor }: QueryOf<'getJob'>): OneRequest {
  const request = new OneRequest(Kind.jobGet);
  request.page = { limit, before: Math.min(Number(cursor ?? 0), Number.MAX_SAFE_INTEGER) };
  return request;
}
