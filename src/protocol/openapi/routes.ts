/**
 * Every HTTP route of the API, keyed by its operationId. Both the router (api/transports/http/router.ts) and the
 * OpenAPI document (document.ts) are built from this table.
 *
 * To add a route, declare it here, describe it in descriptions.ts, and add its handler in api/transports/http/http.ts.
 * The type checker reports a route that has no description or handler.
 */
import * as z from 'zod';
import type { ErrorCode } from '../../platform/errors.ts';
import { LIMITS } from '../../platform/limits.ts';
import { TOP_ORDERS } from '../binary/top.ts';
import { checkReason } from '../field-checks.ts';
import type { Component } from './components.ts';
import { checkedText, cursor, FLAG, integer, limit, oneOf, OWNER, PAGE_LIMIT, PREFIX } from './parameters.ts';
import { checkedPattern } from './rules.ts';
import { jsonSchema, lockName, lockToken, sessionId, text } from './schemas.ts';

/** In the order in which the `Allow` header lists them. HEAD is served wherever GET is. */
export const METHODS = ['GET', 'POST', 'PUT', 'DELETE'] as const;

/** `json` has no schema. A route with one could not also return 204: generated clients would parse the empty body. */
export type Content = Component | 'text' | 'json';

export interface Route {
  readonly method: (typeof METHODS)[number];
  /** A fixed path, or one that begins with `/v1/locks/{name}` or `/v1/jobs/{name}`. */
  readonly path: string;
  readonly summary: string;
  /** Whether the route is served without an API key. */
  readonly isOpen?: boolean;
  /** The query parameters (parameters.ts). A request reaches the handler only if they are valid. */
  readonly query?: z.ZodObject;
  /** OpenAPI parameter objects. The handler validates the headers. */
  readonly headers?: readonly object[];
  /** The schema of the request body. */
  readonly body?: Component;
  /** The response body for each status other than `errors`; undefined for a response without a body. */
  readonly responses: Readonly<Record<number, Content | undefined>>;
  readonly errors: readonly ErrorCode[];
}

/** Errors of routes that need no key. */
const OPEN_PATH_ERRORS: readonly ErrorCode[] = ['bad_request', 'forbidden', 'wrong_cluster', 'internal'];
const COMMON_ERRORS: readonly ErrorCode[] = [
  'bad_request',
  'unauthenticated',
  'forbidden',
  'wrong_cluster',
  'rate_limited',
  'internal',
  'shard_unavailable',
  'overloaded',
];
const OP_ERRORS: readonly ErrorCode[] = [
  ...COMMON_ERRORS,
  'too_large',
  'unsupported_media_type',
  'moving',
  'draining',
  'outcome_unknown',
];
const ACQUIRE_ERRORS: readonly ErrorCode[] = [
  ...OP_ERRORS,
  'lock_held',
  'wait_timeout',
  'mode_conflict',
  'cancelled',
  'cancelled_by_admin',
  'not_held',
  'session_ended',
  'idempotency_mismatch',
  'quota_exceeded',
  'queue_full',
  'already_succeeded',
];
const TOP_ERRORS: readonly ErrorCode[] = [...COMMON_ERRORS, 'draining'];
const HISTORY_ERRORS: readonly ErrorCode[] = [...COMMON_ERRORS, 'not_found'];
const SESSION_ERRORS: readonly ErrorCode[] = [...OP_ERRORS, 'session_ended'];
const SHARD_ERRORS: readonly ErrorCode[] = [...COMMON_ERRORS, 'too_large', 'unsupported_media_type'];
const SHARD_CHANGE_ERRORS: readonly ErrorCode[] = [...SHARD_ERRORS, 'shards_refused', 'shards_changed'];

const NAME = {
  name: 'name',
  in: 'path',
  required: true,
  schema: jsonSchema(lockName),
  description: 'The lock name, percent-encoded as one path segment. A space is %20, not +',
};
/** The parameter that each placeholder in a path stands for. */
export const PATH_PARAMETERS = [NAME];
const TOKEN = {
  name: 'Holdfast-Lock-Token',
  in: 'header',
  schema: jsonSchema(lockToken),
  description: 'The lock token of the claim',
};
const SESSION_HEADER = {
  name: 'Holdfast-Session-Id',
  in: 'header',
  required: true,
  schema: jsonSchema(sessionId),
  description: 'The id of the session',
};
const IDEMPOTENCY_KEY = {
  name: 'Idempotency-Key',
  in: 'header',
  schema: {
    type: 'string',
    ...checkedPattern(String.raw`^"(?:[ !#-\[\]-~]|\\["\\]){1,${LIMITS.idempotencyKeyBytesMax}}"$`),
  },
  description: `A quoted string of at most ${LIMITS.idempotencyKeyBytesMax} characters. Use it instead of lockToken`,
};
const STANDBY = {
  name: 'Holdfast-Standby',
  in: 'header',
  schema: { type: 'string', enum: ['true', 'false'] },
  description: 'Marks a wait that lasts for ever by design, so that it counts in no alert',
};
const RELEASE = z.object({
  outcome: oneOf(['succeeded', 'failed'])
    .optional()
    .describe("Records the outcome of the claim's firing. Not allowed with force"),
  force: oneOf(['true'])
    .optional()
    .describe('Release the lock whoever holds it. For admins; needs no lock token'),
  reason: checkedText(text(1, LIMITS.reasonBytesMax), checkReason).describe(
    `Required with force, and not allowed without it. Recorded in the journal. At most ${LIMITS.reasonBytesMax} bytes`,
  ),
  fencingToken: integer(1, Number.MAX_SAFE_INTEGER)
    .optional()
    .describe('With force: release only the claim with this fencing token'),
});
const LIST_CURSOR = cursor(/^[A-Za-z0-9_-]{3,800}$/);
/** The handler also accepts other usual spellings of a time. */
const TIME = z.string().meta({ format: 'date-time' }).optional();
const HISTORY = {
  from: TIME.describe(
    "The earliest time, such as 2026-12-18T03:12:00Z. Without a zone, the server's applies",
  ),
  to: TIME.describe('The latest time'),
  limit: PAGE_LIMIT,
  cursor: cursor(/^[0-9]{1,14}-[0-9]{1,9}$/),
};
const NO_PRINCIPAL = 'missing: the principal of an API key';

export const ROUTES = {
  acquire: {
    method: 'POST',
    path: '/v1/acquire',
    summary: 'Acquire the lock that the body names',
    headers: [STANDBY],
    body: 'AcquireRequest',
    responses: { 201: 'Claim', 200: 'Claim' },
    errors: ACQUIRE_ERRORS,
  },
  renew: {
    method: 'POST',
    path: '/v1/renew',
    summary: 'Renew the claim that the body names',
    body: 'RenewRequest',
    responses: { 200: 'Claim' },
    errors: [...OP_ERRORS, 'not_held', 'session_bound'],
  },
  release: {
    method: 'POST',
    path: '/v1/release',
    summary: 'Release the claim that the body names',
    body: 'ReleaseRequest',
    responses: { 204: undefined },
    errors: [...OP_ERRORS, 'not_held'],
  },
  acquireLock: {
    method: 'POST',
    path: '/v1/locks/{name}',
    summary: 'Acquire a lock',
    headers: [IDEMPOTENCY_KEY, STANDBY],
    body: 'AcquireBody',
    responses: { 201: 'Claim', 200: 'Claim' },
    errors: ACQUIRE_ERRORS,
  },
  renewLock: {
    method: 'PUT',
    path: '/v1/locks/{name}',
    summary: 'Renew a claim',
    headers: [{ ...TOKEN, required: true }],
    body: 'RenewBody',
    responses: { 200: 'Claim' },
    errors: [...OP_ERRORS, 'not_held', 'session_bound'],
  },
  releaseLock: {
    method: 'DELETE',
    path: '/v1/locks/{name}',
    summary: 'Release a claim (204), or force-release a lock (200)',
    query: RELEASE,
    headers: [{ ...TOKEN, description: 'Required unless force is set' }],
    responses: { 204: undefined, 200: 'json' },
    errors: [...OP_ERRORS, 'not_held'],
  },
  cancelWait: {
    method: 'POST',
    path: '/v1/locks/{name}/cancel-wait',
    summary: "End one wait for a lock, or all of an owner's",
    body: 'CancelWaitBody',
    responses: { 200: 'Cancelled' },
    errors: OP_ERRORS,
  },
  getLock: {
    method: 'GET',
    path: '/v1/locks/{name}',
    summary: 'Get the state of a lock',
    query: z.object({ consistency: oneOf(['strong', 'cached']).default('strong'), waiters: FLAG }),
    responses: { 200: 'LockState' },
    errors: OP_ERRORS,
  },
  verifyLock: {
    method: 'POST',
    path: '/v1/locks/{name}/verify',
    summary: 'Check whether a token is current',
    body: 'VerifyBody',
    responses: { 200: 'Verdict' },
    errors: OP_ERRORS,
  },
  downgradeLock: {
    method: 'POST',
    path: '/v1/locks/{name}/downgrade',
    summary: 'Turn an exclusive claim into a shared one',
    headers: [{ ...TOKEN, required: true }],
    responses: { 200: 'Claim' },
    errors: [...OP_ERRORS, 'not_held', 'mode_conflict'],
  },
  adoptLock: {
    method: 'POST',
    path: '/v1/locks/{name}/adopt',
    summary: 'Take over a claim by replacing its lock token, and renew it',
    headers: [{ ...TOKEN, required: true }],
    body: 'AdoptBody',
    responses: { 200: 'Claim' },
    errors: [...OP_ERRORS, 'not_held', 'session_bound', 'idempotency_mismatch'],
  },
  getLockHistory: {
    method: 'GET',
    path: '/v1/locks/{name}/history',
    summary: 'List the audit events of a lock',
    query: z.object(HISTORY),
    responses: { 200: 'Events' },
    errors: HISTORY_ERRORS,
  },
  listLocks: {
    method: 'GET',
    path: '/v1/locks',
    summary: 'List locks',
    query: z.object({
      prefix: PREFIX,
      owner: OWNER,
      sessionOwners: FLAG.describe("Show the owners of the holders' sessions, and let owner match them too"),
      limit: PAGE_LIMIT,
      cursor: LIST_CURSOR,
    }),
    responses: { 200: 'LockList' },
    errors: [...TOP_ERRORS, 'moving'],
  },
  getTopLocks: {
    method: 'GET',
    path: '/v1/top',
    summary: 'List the busiest locks',
    query: z.object({
      by: oneOf(TOP_ORDERS).default('contention'),
      limit: limit(LIMITS.topLimitMax, LIMITS.topLimitDefault),
      prefix: PREFIX,
    }),
    responses: { 200: 'TopLocks' },
    errors: TOP_ERRORS,
  },
  getTopLocksHistory: {
    method: 'GET',
    path: '/v1/top/history',
    summary: 'List the busiest locks with counts per minute',
    query: z.object({
      by: oneOf(['contention', 'rate']).default('contention'),
      limit: limit(LIMITS.topLimitMax, LIMITS.topHistoryLimitDefault),
      prefix: PREFIX,
    }),
    responses: { 200: 'TopHistory' },
    errors: TOP_ERRORS,
  },
  getWaits: {
    method: 'GET',
    path: '/v1/waits',
    summary: 'List the locks that have waiters, and possible deadlocks',
    query: z.object({
      prefix: PREFIX,
      limit: PAGE_LIMIT,
      standbys: FLAG.describe('Also show the waits that last for ever by design'),
    }),
    responses: { 200: 'Waits' },
    errors: TOP_ERRORS,
  },
  runBatch: {
    method: 'POST',
    path: '/v1/batch',
    summary: 'Run several operations in one request',
    body: 'BatchBody',
    responses: { 200: 'BatchResults' },
    errors: ACQUIRE_ERRORS,
  },

  listJobs: {
    method: 'GET',
    path: '/v1/jobs',
    summary: 'List jobs, each with its last firing',
    query: z.object({
      prefix: PREFIX,
      limit: PAGE_LIMIT,
      cursor: LIST_CURSOR,
      partial: FLAG.describe('Leave out the shards that are down, instead of failing'),
    }),
    responses: { 200: 'JobList' },
    errors: [...TOP_ERRORS, 'moving'],
  },
  getJob: {
    method: 'GET',
    path: '/v1/jobs/{name}',
    summary: 'List the firings of a job',
    query: z.object({ limit: PAGE_LIMIT, cursor: cursor(/^[1-9][0-9]{0,15}$/) }),
    responses: { 200: 'Job' },
    errors: [...OP_ERRORS],
  },
  resetFiring: {
    method: 'POST',
    path: '/v1/jobs/{name}/reset',
    summary: 'Delete the record of a firing, so that it can run again',
    body: 'ResetBody',
    responses: { 204: undefined },
    errors: [...OP_ERRORS, 'not_found', 'lock_held'],
  },
  skipFiring: {
    method: 'POST',
    path: '/v1/jobs/{name}/skip',
    summary: 'Mark a firing as succeeded',
    body: 'SkipBody',
    responses: { 204: undefined },
    errors: [...OP_ERRORS, 'quota_exceeded'],
  },

  openSession: {
    method: 'POST',
    path: '/v1/sessions',
    summary: 'Open a session',
    body: 'SessionBody',
    responses: { 201: 'Session', 200: 'Session' },
    errors: [...SESSION_ERRORS, 'idempotency_mismatch', 'quota_exceeded'],
  },
  keepSessionAliveByHeader: {
    method: 'PUT',
    path: '/v1/sessions',
    summary: 'Keep a session and all its locks alive',
    headers: [SESSION_HEADER],
    responses: { 200: 'Session' },
    errors: SESSION_ERRORS,
  },
  endSessionByHeader: {
    method: 'DELETE',
    path: '/v1/sessions',
    summary: 'End a session and release all its locks',
    headers: [SESSION_HEADER],
    responses: { 204: undefined },
    errors: SESSION_ERRORS,
  },
  getSessionByHeader: {
    method: 'GET',
    path: '/v1/sessions',
    summary: 'Get the state of a session',
    headers: [SESSION_HEADER],
    responses: { 200: 'Session' },
    errors: SESSION_ERRORS,
  },

  getShards: {
    method: 'GET',
    path: '/v1/shards',
    summary: 'Get the assignment of slots to shards',
    query: z.object({ brief: FLAG }),
    responses: { 200: 'ShardsStatus' },
    errors: COMMON_ERRORS,
  },
  planShards: {
    method: 'POST',
    path: '/v1/shards/plan',
    summary: 'Preview which slots a change would move',
    body: 'PlanBody',
    responses: { 200: 'ShardsPlanned' },
    errors: [...SHARD_ERRORS, 'shards_refused'],
  },
  applyShards: {
    method: 'POST',
    path: '/v1/shards/apply',
    summary: 'Apply a change to the shards',
    body: 'ShardsBody',
    responses: { 200: 'ShardsStatus' },
    errors: SHARD_CHANGE_ERRORS,
  },
  pauseShardMoves: {
    method: 'POST',
    path: '/v1/shards/pause',
    summary: 'Pause slot moves',
    responses: { 200: 'ShardsStatus' },
    errors: SHARD_CHANGE_ERRORS,
  },
  resumeShardMoves: {
    method: 'POST',
    path: '/v1/shards/resume',
    summary: 'Resume slot moves',
    body: 'ResumeBody',
    responses: { 200: 'ShardsStatus' },
    errors: SHARD_CHANGE_ERRORS,
  },
  undoShards: {
    method: 'POST',
    path: '/v1/shards/undo',
    summary: 'Return to the previous shard weights',
    body: 'ResumeBody',
    responses: { 200: 'ShardsStatus' },
    errors: SHARD_CHANGE_ERRORS,
  },
  acceptRestoredShard: {
    method: 'POST',
    path: '/v1/shards/restored',
    summary: 'Accept a shard that was restored to an earlier state',
    body: 'RestoredBody',
    responses: { 200: 'ShardRestored' },
    errors: SHARD_CHANGE_ERRORS,
  },
  replaceLostShard: {
    method: 'POST',
    path: '/v1/shards/lost',
    summary: 'Replace a shard that lost all its data',
    body: 'LostBody',
    responses: { 200: 'ShardRestored' },
    errors: SHARD_CHANGE_ERRORS,
  },

  listKeys: {
    method: 'GET',
    path: '/v1/keys',
    summary: 'List the API keys of the cluster and of the keys file',
    responses: { 200: 'KeyList' },
    errors: COMMON_ERRORS,
  },
  createKey: {
    method: 'POST',
    path: '/v1/keys',
    summary: 'Store the hash of a new API key in the cluster',
    body: 'CreateKeyBody',
    responses: { 200: 'KeyChange' },
    errors: [...SHARD_ERRORS, 'idempotency_mismatch'],
  },
  revokeKey: {
    method: 'POST',
    path: '/v1/keys/revoke',
    summary: 'Revoke an API key in the whole cluster',
    body: 'RevokeKeyBody',
    responses: { 200: 'KeyRevoked' },
    errors: SHARD_ERRORS,
  },

  getAuditEvents: {
    method: 'GET',
    path: '/v1/audit',
    summary: 'List the audit events of a principal',
    query: z.object({ principal: z.string(NO_PRINCIPAL).min(1, NO_PRINCIPAL), ...HISTORY }),
    responses: { 200: 'Events' },
    errors: HISTORY_ERRORS,
  },
  getActivity: {
    method: 'GET',
    path: '/v1/activity',
    summary: 'Get the activity counters of this process or of all processes',
    query: z.object({ scope: oneOf(['process', 'cluster']).default('process') }),
    responses: { 200: 'Report' },
    errors: TOP_ERRORS,
  },
  getActivityHistory: {
    method: 'GET',
    path: '/v1/activity/history',
    summary: "Get the cluster's request rates and latencies over time",
    query: z.object({
      rangeMs: integer(LIMITS.activityStepMs, LIMITS.activityHistoryMs).default(LIMITS.activityFineMs),
    }),
    responses: { 200: 'Report' },
    errors: TOP_ERRORS,
  },
  getCaller: {
    method: 'GET',
    path: '/v1/caller',
    summary: "Get the caller's identity, rights and quotas",
    responses: { 200: 'Caller' },
    errors: COMMON_ERRORS,
  },
  getCluster: {
    method: 'GET',
    path: '/v1/cluster',
    summary: "Get the cluster's shards, slots and owners",
    responses: { 200: 'Report' },
    errors: COMMON_ERRORS,
  },
  openWebSocket: {
    method: 'GET',
    path: '/v1/ws',
    summary: 'Open a WebSocket',
    responses: { 101: undefined },
    errors: [...TOP_ERRORS, 'quota_exceeded'],
  },
  getHealth: {
    method: 'GET',
    path: '/healthz',
    summary: 'Check that the process is alive',
    isOpen: true,
    responses: { 200: 'Report' },
    errors: OPEN_PATH_ERRORS,
  },
  getReadiness: {
    method: 'GET',
    path: '/readyz',
    summary: 'Check that the process is ready to serve',
    isOpen: true,
    responses: { 200: 'Report', 503: 'Report' },
    errors: [...OPEN_PATH_ERRORS, 'draining'],
  },
  getMetrics: {
    method: 'GET',
    path: '/metrics',
    summary: 'Get Prometheus metrics',
    responses: { 200: 'text' },
    errors: COMMON_ERRORS,
  },
  getOpenApi: {
    method: 'GET',
    path: '/openapi.json',
    summary: 'Get the OpenAPI document',
    responses: { 200: 'Report' },
    errors: COMMON_ERRORS,
  },
} satisfies Record<string, Route>;

export type RouteId = keyof typeof ROUTES;

/** The query parameters that the route's handler gets, with their defaults. */
export type QueryOf<Id extends RouteId> = Id extends unknown
  ? (typeof ROUTES)[Id] extends { query: infer Schema }
    ? Readonly<z.output<Schema>>
    : unknown
  : never;
