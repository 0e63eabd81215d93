/** Builds `/openapi.json`: an OpenAPI 3.1 document of the HTTP calls, with the limits of this version. */
import * as z from 'zod';
import { CODES, type ErrorCode } from '../../platform/errors.ts';
import { LIMITS } from '../../platform/limits.ts';
import * as schemas from './schemas.ts';
import { TOP_ORDERS } from '../binary/top.ts';

const OPENAPI_VERSION = '3.1.0';

/** The limits that clients may need; limits.ts has all of them. */
const PUBLIC_LIMITS = {
  nameBytesMax: LIMITS.nameBytesMax,
  ownerBytesMax: LIMITS.ownerBytesMax,
  metadataBytesMax: LIMITS.metadataBytesMax,
  ttlMsMin: LIMITS.ttlMsMin,
  ttlMsMax: LIMITS.ttlMsMax,
  ttlMsDefault: LIMITS.ttlMsDefault,
  waitMsMax: LIMITS.waitMsMax,
  lockDelayMsMax: LIMITS.lockDelayMsMax,
  holdersMax: LIMITS.holdersMax,
  waitersMax: LIMITS.waitersMax,
  stateEntriesBytesMax: LIMITS.stateEntriesBytesMax,
  reasonBytesMax: LIMITS.reasonBytesMax,
  idempotencyKeyBytesMax: LIMITS.idempotencyKeyBytesMax,
  idempotencyWindowMs: LIMITS.idempotencyWindowMs,
  sessionLocksMax: LIMITS.sessionLocksMax,
  bodyBytesMax: LIMITS.bodyBytesMax,
  batchBytesMax: LIMITS.batchBytesMax,
  batchOpsMax: LIMITS.batchOpsMax,
  bodyDepthMax: LIMITS.bodyDepthMax,
  requestLargeStatesBytesMax: LIMITS.requestLargeStatesBytesMax,
  frameBytesMax: LIMITS.frameBytesMax,
  frameRequestsMax: LIMITS.frameRequestsMax,
  listLimitMax: LIMITS.listLimitMax,
  socketsMax: LIMITS.socketsMax,
  socketRequestsMax: LIMITS.socketRequestsMax,
  socketStandingMax: LIMITS.socketStandingMax,
  standingMax: LIMITS.standingMax,
  reattachMs: LIMITS.reattachMs,
  socketIdleSecondsMax: LIMITS.socketIdleSecondsMax,
  socketBackpressureBytesMax: LIMITS.socketBackpressureBytesMax,
};

const COMPONENTS = {
  AcquireBody: schemas.acquireBody,
  RenewBody: schemas.renewBody,
  VerifyBody: schemas.verifyBody,
  BatchBody: schemas.batchBody,
  SessionBody: schemas.sessionBody,
  Claim: schemas.claim,
  LockState: schemas.lockState,
  LockList: schemas.lockList,
  TopLocks: schemas.topLocks,
  TopHistory: schemas.topHistory,
  Verdict: schemas.verdict,
  Released: schemas.released,
  Session: schemas.session,
  BatchResults: schemas.batchResults,
  PlanBody: schemas.planBody,
  ShardsBody: schemas.shardsBody,
  ResumeBody: schemas.resumeBody,
  ShardsPlanned: schemas.shardsPlanned,
  RestoredBody: schemas.restoredBody,
  LostBody: schemas.lostBody,
  ShardRestored: schemas.shardRestored,
  ShardsStatus: schemas.shardsStatus,
  Events: schemas.events,
  Caller: schemas.caller,
  Report: schemas.report,
  Problem: schemas.problem,
} as const;

type Component = keyof typeof COMPONENTS;

/** Bodies that may be left out, because `{}` is valid. */
const OPTIONAL_BODIES: readonly Component[] = ['AcquireBody', 'RenewBody', 'SessionBody', 'ResumeBody'];

/** Errors of calls that need no key. */
const OPEN_PATH_ERRORS: readonly ErrorCode[] = ['bad_request', 'forbidden', 'internal'];
const COMMON_ERRORS: readonly ErrorCode[] = [
  'bad_request',
  'unauthenticated',
  'forbidden',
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
  'not_held',
  'session_ended',
  'idempotency_mismatch',
  'quota_exceeded',
  'queue_full',
];
const TOP_ERRORS: readonly ErrorCode[] = [...COMMON_ERRORS, 'draining'];
const HISTORY_ERRORS: readonly ErrorCode[] = [...COMMON_ERRORS, 'not_found'];

let cached: { version: string; text: string } | undefined;

export function openApiText(version: string): string {
  if (cached?.version !== version) cached = { version, text: JSON.stringify(openApi(version)) };
  return cached.text;
}

function openApi(version: string): object {
  const components = Object.fromEntries(
    Object.entries(COMPONENTS).map(([name, schema]) => [name, jsonSchema(schema)]),
  );
  return {
    openapi: OPENAPI_VERSION,
    info: {
      title: 'Holdfast',
      version,
      description: 'A distributed lock service. Every path with GET also supports HEAD.',
    },
    paths: { ...lockPaths(), ...manyLocksPaths(), ...sessionPaths(), ...shardPaths(), ...otherPaths() },
    components: {
      schemas: components,
      securitySchemes: {
        key: { type: 'http', scheme: 'bearer', description: 'An API key, or an access token (JWT)' },
      },
    },
    // No key is needed if the service runs without keys.
    security: [{ key: [] }, {}],
    'x-limits': PUBLIC_LIMITS,
  };
}

function jsonSchema(schema: z.ZodType): object {
  const { $schema: _, ...rest } = z.toJSONSchema(schema, { io: 'input' });
  return rest;
}

function lockPaths(): object {
  return {
    '/v1/locks/{name}': {
      parameters: [NAME],
      post: call('acquireLock', 'Acquire', { 201: 'Claim', 200: 'Claim' }, ACQUIRE_ERRORS, 'AcquireBody', [
        IDEMPOTENCY_KEY,
      ]),
      put: call(
        'renewLock',
        'Renew',
        { 200: 'Claim' },
        [...OP_ERRORS, 'not_held', 'session_bound'],
        'RenewBody',
        [{ ...TOKEN, required: true }],
      ),
      delete: call(
        'releaseLock',
        'Release, or release by force (200)',
        { 204: undefined, 200: 'Released' },
        [...OP_ERRORS, 'not_held'],
        undefined,
        [{ ...TOKEN, description: 'Required without force' }, ...FORCE],
      ),
      get: call('getLock', 'Look at one lock', { 200: 'LockState' }, OP_ERRORS, undefined, [
        query('consistency', { type: 'string', enum: ['strong', 'cached'], default: 'strong' }),
        query('waiters', { type: 'string', enum: ['true', 'false'], default: 'false' }),
      ]),
    },
    '/v1/locks/{name}/verify': {
      parameters: [NAME],
      post: call('verifyLock', 'Is this token current?', { 200: 'Verdict' }, OP_ERRORS, 'VerifyBody'),
    },
    '/v1/locks/{name}/history': {
      parameters: [NAME],
      get: call(
        'getLockHistory',
        'What happened to one lock',
        { 200: 'Events' },
        HISTORY_ERRORS,
        undefined,
        HISTORY,
      ),
    },
  };
}

function manyLocksPaths(): object {
  return {
    '/v1/locks': {
      get: call('listLocks', 'List locks', { 200: 'LockList' }, [...TOP_ERRORS, 'moving'], undefined, [
        PREFIX,
        query('owner', jsonSchema(schemas.owner)),
        query('limit', {
          type: 'integer',
          minimum: 1,
          maximum: LIMITS.listLimitMax,
          default: LIMITS.listLimitDefault,
        }),
        query('cursor', { type: 'string', pattern: '^[A-Za-z0-9_-]{3,800}$' }, CURSOR),
      ]),
    },
    '/v1/top': {
      get: call('getTopLocks', 'The busiest locks', { 200: 'TopLocks' }, TOP_ERRORS, undefined, [
        query('by', { type: 'string', enum: TOP_ORDERS, default: 'contention' }),
        query('limit', topLimit(LIMITS.topLimitDefault)),
        PREFIX,
      ]),
    },
    '/v1/top/history': {
      get: call(
        'getTopLocksHistory',
        'The busiest locks by minute',
        { 200: 'TopHistory' },
        TOP_ERRORS,
        undefined,
        [
          query('by', { type: 'string', enum: ['contention', 'rate'], default: 'contention' }),
          query('limit', topLimit(LIMITS.topHistoryLimitDefault)),
          PREFIX,
        ],
      ),
    },
    '/v1/batch': {
      post: call('runBatch', 'Many ops at once', { 200: 'BatchResults' }, ACQUIRE_ERRORS, 'BatchBody'),
    },
  };
}

function sessionPaths(): object {
  const errors: readonly ErrorCode[] = [...OP_ERRORS, 'session_ended'];
  return {
    '/v1/sessions': {
      post: call(
        'openSession',
        'Open a session',
        { 201: 'Session', 200: 'Session' },
        [...errors, 'idempotency_mismatch', 'quota_exceeded'],
        'SessionBody',
      ),
    },
    '/v1/sessions/{id}': {
      parameters: [{ name: 'id', in: 'path', required: true, schema: jsonSchema(schemas.sessionId) }],
      put: call('keepSessionAlive', 'Keep a session and all its locks alive', { 200: 'Session' }, errors),
      delete: call('endSession', 'End a session and release all its locks', { 204: undefined }, errors),
      get: call('getSession', 'Look at a session', { 200: 'Session' }, errors),
    },
  };
}

function shardPaths(): object {
  const errors: readonly ErrorCode[] = [...COMMON_ERRORS, 'too_large', 'unsupported_media_type'];
  const changing: readonly ErrorCode[] = [...errors, 'shards_refused', 'shards_changed'];
  const status = { 200: 'ShardsStatus' } as const;
  return {
    '/v1/shards': {
      get: call('getShards', 'Where slots are', status, COMMON_ERRORS, undefined, [
        query('brief', { type: 'string', enum: ['true', 'false'], default: 'false' }),
      ]),
    },
    '/v1/shards/plan': {
      post: call(
        'planShards',
        'What would move',
        { 200: 'ShardsPlanned' },
        [...errors, 'shards_refused'],
        'PlanBody',
      ),
    },
    '/v1/shards/apply': { post: call('applyShards', 'Change the shards', status, changing, 'ShardsBody') },
    '/v1/shards/pause': { post: call('pauseShardMoves', 'Leave slots where they are', status, changing) },
    '/v1/shards/resume': {
      post: call('resumeShardMoves', 'Let slots move on', status, changing, 'ResumeBody'),
    },
    '/v1/shards/undo': {
      post: call('undoShards', 'Go back to the weights before', status, changing, 'ResumeBody'),
    },
    '/v1/shards/restored': {
      post: call(
        'acceptRestoredShard',
        'Serve a shard that went back in time',
        { 200: 'ShardRestored' },
        changing,
        'RestoredBody',
      ),
    },
    '/v1/shards/lost': {
      post: call(
        'replaceLostShard',
        'Replace a shard that lost everything',
        { 200: 'ShardRestored' },
        changing,
        'LostBody',
      ),
    },
  };
}

function otherPaths(): object {
  const plain = (id: string, summary: string, body: Component | 'text') => ({
    get: call(id, summary, { 200: body }, COMMON_ERRORS),
  });
  return {
    '/v1/audit': {
      get: call('getAuditEvents', 'What a principal did', { 200: 'Events' }, HISTORY_ERRORS, undefined, [
        { ...query('principal', { type: 'string', minLength: 1 }), required: true },
        ...HISTORY,
      ]),
    },
    '/v1/activity': {
      get: call(
        'getActivity',
        'What this process, or each one, has done',
        { 200: 'Report' },
        TOP_ERRORS,
        undefined,
        [query('scope', { type: 'string', enum: ['process', 'cluster'], default: 'process' })],
      ),
    },
    '/v1/caller': plain('getCaller', 'Who calls, and what they may do', 'Caller'),
    '/v1/cluster': plain('getCluster', 'Shards, slots and owners', 'Report'),
    '/v1/ws': {
      get: {
        ...call('openWebSocket', 'WebSocket', { 101: undefined }, [...TOP_ERRORS, 'quota_exceeded']),
        description:
          'Only as a WebSocket handshake, with the subprotocol holdfast.v1.json or holdfast.v1.bin',
      },
    },
    '/healthz': { get: { ...call('getHealth', 'Alive', { 200: 'Report' }, OPEN_PATH_ERRORS), security: [] } },
    '/readyz': {
      get: {
        ...call('getReadiness', 'Ready to serve', { 200: 'Report', 503: 'Report' }, [
          ...OPEN_PATH_ERRORS,
          'draining',
        ]),
        security: [],
      },
    },
    '/metrics': plain('getMetrics', 'Prometheus metrics', 'text'),
    '/openapi.json': plain('getOpenApi', 'This document', 'Report'),
  };
}

const NAME = {
  name: 'name',
  in: 'path',
  required: true,
  schema: jsonSchema(schemas.lockName),
  description: 'Percent-encoded',
};
const TOKEN = { name: 'Holdfast-Lock-Token', in: 'header', schema: jsonSchema(schemas.lockToken) };
const PREFIX = query('prefix', jsonSchema(schemas.text(0, LIMITS.nameBytesMax)));
const CURSOR = 'The nextCursor of the previous page';
const IDEMPOTENCY_KEY = {
  name: 'Idempotency-Key',
  in: 'header',
  schema: {
    type: 'string',
    pattern: String.raw`^"(?:[ !#-\[\]-~]|\\["\\]){1,${LIMITS.idempotencyKeyBytesMax}}"$`,
  },
  description: `A quoted string of at most ${LIMITS.idempotencyKeyBytesMax} characters; instead of lockToken`,
};
const FORCE = [
  query('force', { type: 'string', enum: ['true'] }, 'Release whoever holds it: for admins, without a token'),
  query(
    'reason',
    jsonSchema(schemas.text(1, LIMITS.reasonBytesMax)),
    'Required with force, and only then. Kept in the journal',
  ),
  query(
    'fencingToken',
    { type: 'integer', minimum: 1, maximum: Number.MAX_SAFE_INTEGER },
    'With force: only this claim',
  ),
];

const TIME = { type: 'string', format: 'date-time' };
const HISTORY = [
  query('from', TIME),
  query('to', TIME),
  query('limit', {
    type: 'integer',
    minimum: 1,
    maximum: LIMITS.listLimitMax,
    default: LIMITS.listLimitDefault,
  }),
  query('cursor', { type: 'string', pattern: '^[0-9]{1,14}-[0-9]{1,9}$' }, CURSOR),
];

function topLimit(limit: number): object {
  return { type: 'integer', minimum: 1, maximum: LIMITS.topLimitMax, default: limit };
}

function query(name: string, schema: object, description?: string): object {
  return { name, in: 'query', schema, ...(description !== undefined && { description }) };
}

interface Response {
  readonly description: string;
  readonly content?: object;
}

/** @param bodies by status: its body; undefined: it has none */
function call(
  operationId: string,
  summary: string,
  bodies: Readonly<Record<number, Component | 'text' | undefined>>,
  errors: readonly ErrorCode[],
  body?: Component,
  parameters: readonly object[] = [],
): object {
  const responses: Record<string, Response> = {};
  for (const [status, component] of Object.entries(bodies)) {
    responses[status] = { description: summary, ...(component && { content: contentOf(component) }) };
  }
  for (const status of new Set(errors.map((code) => CODES[code].status))) {
    const codes = errors.filter((code) => CODES[code].status === status);
    const content = { ...responses[status]?.content, ...contentOf('Problem') };
    responses[status] = { description: codes.join(', '), content };
  }
  return {
    operationId,
    summary,
    ...(parameters.length > 0 && { parameters }),
    ...(body && { requestBody: { required: !OPTIONAL_BODIES.includes(body), content: contentOf(body) } }),
    responses,
  };
}

function contentOf(component: Component | 'text'): object {
  if (component === 'text') return { 'text/plain': { schema: { type: 'string' } } };
  const type = component === 'Problem' ? 'application/problem+json' : 'application/json';
  return { [type]: { schema: { $ref: `#/components/schemas/${component}` } } };
}
