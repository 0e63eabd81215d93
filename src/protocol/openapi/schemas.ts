/**
 * The schemas of JSON requests and responses, for the OpenAPI document. Requests are validated by
 * hand-written code (protocol/json/request.ts); a test checks that the two agree.
 *
 * The server accepts what the request schemas allow. The rules between fields are built with rules.ts.
 */
import * as z from 'zod';
import { CODES, type ErrorCode } from '../../platform/errors.ts';
import { LIMITS } from '../../platform/limits.ts';
import { ACQUIRE_OPTIONS, type AcquireOption } from '../acquire-options.ts';
import { TOP_ORDERS } from '../binary/top.ts';
import {
  CLAIM_FIELDS,
  durationMs,
  held,
  holder,
  identity,
  stateHolder,
  TOKEN_TEXT,
  verified,
  waiter,
} from '../claim-fields.ts';
import { checkedPattern, conditional, has, without } from './rules.ts';

const INT32_MAX = 2 ** 31 - 1;

/**
 * A generated client rejects a whole response for one value that its `enum` or `const` lacks. So a response's known
 * values are only listed, and a later server can add more.
 */
export function jsonSchema(schema: z.ZodType, use: 'request' | 'response' = 'request'): object {
  const { $schema: _, ...rest } = z.toJSONSchema(schema, {
    io: 'input',
    override: ({ jsonSchema: part }) => {
      // Generated clients give an integer without a `format` 32 bits.
      if (part.type === 'integer' && Number(part.maximum) > INT32_MAX) part.format = 'int64';
      const values = 'const' in part ? [part.const] : part.enum;
      if (use === 'request' || values === undefined) return;
      part['x-extensible-enum'] = values;
      delete part.const;
      delete part.enum;
    },
  });
  return rest;
}

const { name, fencingToken, mode, limit, ttlMs, metadata } = CLAIM_FIELDS;

/**
 * A string without control characters. JSON Schema counts characters, not bytes, so the pattern allows
 * only as many characters outside ASCII as always fit.
 */
export function text(bytesMin: number, bytesMax: number): z.ZodString {
  const pattern = `^(?:[ -~]*|[^\\x00-\\x1f\\x7f-\\x9f]{1,${Math.floor(bytesMax / 4)}})$`;
  const description = `${bytesMin}–${bytesMax} bytes of UTF-8 without control characters`;
  return z
    .string()
    .min(bytesMin)
    .max(bytesMax)
    .meta({ description, ...checkedPattern(pattern) });
}

/** The name of a lock in a request, and in a response. */
export const lockName = text(1, LIMITS.nameBytesMax).meta({ not: { enum: ['.', '..'] } });
export const { lockToken } = CLAIM_FIELDS;
export const owner = text(0, LIMITS.ownerBytesMax);

export const firingKey = text(1, LIMITS.firingKeyBytesMax);
export const keepMs = ttlMs.optional().describe('How long the record of the firing lasts');

export const sessionId = z
  .string()
  .regex(TOKEN_TEXT)
  .describe('A UUID, or 22–64 characters. Keep it secret, like a lock token');

function optionSchema({ min, max, names, default: value, description }: AcquireOption): z.ZodType {
  const schema = names ? z.enum(names) : z.int().min(min).max(max);
  return schema
    .optional()
    .meta({ ...(value !== undefined && { default: names?.[value] ?? value }), description });
}

const optionFields = (options: readonly AcquireOption[]): Record<string, z.ZodType> =>
  Object.fromEntries(options.map((option) => [option.name, optionSchema(option)]));
const SEMAPHORE_ONLY = ACQUIRE_OPTIONS.filter(({ isSemaphoreOnly }) => isSemaphoreOnly).map(
  ({ name }) => name,
);

const acquireFields = {
  // No `default`, because generated clients would then send it together with a sessionId.
  ttlMs: ttlMs.optional().describe(`Default ${LIMITS.ttlMsDefault}. Not allowed together with sessionId`),
  sessionId: sessionId.optional().describe('The session that the claim belongs to, instead of a ttlMs'),
  owner: owner.optional(),
  metadata,
  firing: firingKey.optional().describe('The key of the firing of a job that the claim is for'),
  keepMs,
};

/** Checks which fields can be used together. `ACQUIRE_RULES` says the same in JSON Schema, except that it can't compare `permits` with `limit`. */
function fieldsFitTogether(acquire: Readonly<Record<string, unknown>>): boolean {
  return (
    (acquire.mode === 'semaphore'
      ? acquire.limit !== undefined && Number(acquire.permits ?? 1) <= Number(acquire.limit)
      : SEMAPHORE_ONLY.every((field) => acquire[field] === undefined)) &&
    (acquire.sessionId === undefined || acquire.ttlMs === undefined) &&
    (acquire.idempotencyKey === undefined || acquire.lockToken === undefined) &&
    (acquire.firing === undefined
      ? acquire.keepMs === undefined
      : acquire.sessionId === undefined && (acquire.mode ?? 'exclusive') === 'exclusive')
  );
}

export const ACQUIRE_RULES = {
  ...conditional(has('mode', 'semaphore'), { required: ['limit'] }, { allOf: SEMAPHORE_ONLY.map(without) }),
  dependentSchemas: {
    sessionId: without('ttlMs'),
    idempotencyKey: without('lockToken'),
    firing: { ...without('sessionId'), properties: { mode: { const: 'exclusive' } } },
    keepMs: { required: ['firing'] },
  },
};
export const VERIFY_RULES = conditional(
  without('fencingToken'),
  { required: ['lockToken'] },
  without('lockToken'),
);

/** An acquire with these options and further fields. */
export function acquireOf<T extends z.ZodRawShape>(options: readonly AcquireOption[], fields: T) {
  return z.strictObject({ ...fields, ...acquireFields, ...optionFields(options) }).refine(fieldsFitTogether);
}

export const acquireBody = acquireOf(ACQUIRE_OPTIONS, { lockToken: lockToken.optional() }).meta(
  ACQUIRE_RULES,
);
export const renewBody = z.strictObject({ ttlMs: ttlMs.optional(), metadata });
export const adoptBody = z.strictObject({
  newLockToken: lockToken,
  ttlMs: ttlMs.optional(),
  owner: owner.optional(),
});
export const verifyBody = z
  .strictObject({ fencingToken: fencingToken.optional(), lockToken: lockToken.optional() })
  .meta({ description: 'Either fencingToken or lockToken', ...VERIFY_RULES });
export const sessionBody = z.strictObject({
  ttlMs: ttlMs.optional().meta({ default: LIMITS.ttlMsDefault }),
  owner: owner.optional(),
  sessionId: sessionId.optional(),
});

export const released = z.object({
  released: z.int().min(0).describe('How many claims were ended'),
});

export const lockState = z.object({
  name,
  held: z.boolean(),
  mode: mode.optional(),
  limit,
  holders: z.array(stateHolder.extend({ ...held.partial().shape, ...identity.shape })),
  queueLength: z.int().min(0),
  ...held.partial().shape,
  waiters: z.array(waiter).optional(),
  sessionOwners: z
    .record(z.string(), owner)
    .optional()
    .describe(
      "Only in a list with sessionOwners. By fencing token: the owner of a holder's session, if the holder has another",
    ),
  delayEndsInMs: durationMs
    .optional()
    .describe(
      'The remaining lock delay after a claim ended without a release. Nobody can acquire the lock until it ends',
    ),
  revision: z.int().min(0),
  source: z.enum(['shard', 'cache']),
  ageMs: durationMs,
});

export const lockList = z.object({ locks: z.array(lockState), nextCursor: z.string().optional() });

const topCount = z.int().min(0);
const missing = z
  .array(z.string())
  .describe(
    'Empty if the result is complete. Else shard:NAME, the ids of processes that did not respond, or slots',
  );
export const topLocks = z.object({
  by: z.enum(TOP_ORDERS),
  windowMs: durationMs.describe('The period over which waited and taken are counted'),
  locks: z.array(
    z.object({
      name,
      waited: topCount.describe('Acquires that had to wait or were rejected'),
      taken: topCount.describe('Grants'),
      ...held.shape,
      queueLength: topCount,
      holders: z.array(holder).describe(`The oldest holders, at most ${LIMITS.topHoldersMax}`),
    }),
  ),
  missing,
});
export const topHistory = z.object({
  by: z.enum(['contention', 'rate']),
  stepMs: durationMs,
  from: z.int().min(0).describe('The start of the first interval, in ms since 1970'),
  completeFrom: z
    .int()
    .min(0)
    .describe('Earlier intervals may lack counts, because slots have changed owners since'),
  locks: z.array(z.object({ name, counts: z.array(topCount).length(LIMITS.topHistoryMinutes) })),
  missing,
});
export const verdict = z.object({ current: z.boolean(), ...verified.partial().shape });

const count = z.int().min(0);
const shortName = z.string().regex(/^[a-z0-9-]{1,32}$/);
const endpoints = z
  .array(z.string().regex(/^https?:\/\/[^\s/?#@$]+\/?$/))
  .min(1)
  .max(16);
const path = z.string().min(1).describe('The path of a file on the servers');
const shardSettings = z
  .strictObject({
    name: shortName,
    engine: z.enum(['etcd', 'embedded']),
    endpoints: z
      .union([endpoints, z.record(z.string(), endpoints)])
      .optional()
      .describe('If the cluster has places, an object with the endpoints of each region'),
    weight: count.max(1_000).optional(),
    place: shortName.optional(),
    tls: z.strictObject({ ca: path.optional(), cert: path.optional(), key: path.optional() }).optional(),
    auth: z.strictObject({ username: z.string().min(1), passwordFile: path }).optional(),
    quotaBytes: z.int().min(1).optional(),
  })
  .meta(
    conditional(
      has('engine', 'etcd'),
      { required: ['endpoints'] },
      { propertyNames: { enum: ['name', 'engine', 'weight'] } },
    ),
  );
const movesPerSecond = z
  .int()
  .min(1)
  .max(LIMITS.movesPerSecondMax)
  .describe(`How many slots move per second. Default ${LIMITS.movesPerSecondDefault}`);
const shardsFields = {
  shards: z.array(shardSettings).min(1).max(LIMITS.shardsMax),
  slots: z.int().min(LIMITS.slots).max(LIMITS.slots).optional(),
  places: z
    .array(
      z.strictObject({
        name: shortName,
        regions: z.array(shortName).min(1).max(9).meta({ uniqueItems: true }),
      }),
    )
    .min(1)
    .max(LIMITS.placesMax)
    .optional(),
  version: count.optional(),
  movesPerSecond: movesPerSecond.optional(),
};

const eachShard = (rules: object): object => ({ properties: { shards: { items: rules } } });
const WITH_PLACES = eachShard({ required: ['place'], properties: { endpoints: { type: 'object' } } });
const WITHOUT_PLACES = eachShard({ ...without('place'), properties: { endpoints: { type: 'array' } } });
const PLACE_RULES = conditional({ required: ['places'] }, WITH_PLACES, WITHOUT_PLACES);

export const shardsBody = z
  .strictObject({
    ...shardsFields,
    acceptAuditGap: z
      .boolean()
      .optional()
      .describe('Remove shards even if Kafka lacks some of their audit events'),
  })
  .meta({ description: 'A shards file as JSON', ...PLACE_RULES });
export const planBody = z
  .strictObject({ ...shardsFields, shards: shardsFields.shards.optional(), balance: z.boolean().optional() })
  .meta({
    description: 'A shards file as JSON, or only balance: true',
    ...conditional(has('balance', true), without('shards'), { required: ['shards'], ...PLACE_RULES }),
  });
export const resumeBody = z.strictObject({ movesPerSecond: movesPerSecond.optional() });

export const lostBody = z.strictObject({ shard: z.string(), longestTtlMs: ttlMs.optional() });
export const restoredBody = lostBody
  .extend({ acceptTwoHolders: z.boolean().optional(), unnoticed: z.boolean().optional() })
  .meta(conditional(has('acceptTwoHolders', true), without('longestTtlMs')));
export const shardRestored = z.object({
  shard: z.string(),
  slots: count,
  waitMs: durationMs,
  waitFrom: z.enum(['stated', 'noted', 'unnoted']).optional(),
  paused: z.boolean().optional().describe('The request has paused the moves of slots'),
  keysWarning: z.string().optional().describe('Revocations of API keys may have been lost'),
});

const restartWarnings = z.array(z.string()).describe('Settings that take effect only after a restart');
export const shardsPlanned = z.object({
  notes: restartWarnings,
  version: count,
  moves: z.array(z.object({ from: z.string(), to: z.string(), slots: count, locks: count, bytes: count })),
  slotsToMove: count,
  expectedMs: durationMs,
  obstacles: z.array(z.string()),
  weights: z.record(z.string(), count).optional().describe('The proposed weights, if balance was requested'),
});
export const shardsStatus = z.object({
  cluster: z.string(),
  notes: restartWarnings.optional(),
  unowned: z
    .array(
      z.object({
        shard: z.string().optional(),
        slots: count,
        forMs: count,
        reason: z.string(),
        detail: z.string(),
      }),
    )
    .describe('Slots that have had no owner for longer than a failover takes'),
  version: count,
  at: z.string(),
  by: z.string(),
  paused: z.boolean(),
  movesPerSecond: count,
  slotsToMove: count,
  slotsInChange: count.describe('How many slots the running change moves in all; 0 once it is complete'),
  obstacles: z.array(z.string()),
  shards: z.array(
    z.object({
      name: z.string(),
      engine: z.string(),
      weight: count,
      slots: count,
      locks: count.optional(),
      waiters: count.optional(),
      bytes: count.optional(),
      changesPerSecond: count.optional(),
      detail: z.string().optional(),
    }),
  ),
});

/** A response that descriptions.ts describes, and that generated clients see as a plain object. */
export const report = z.looseObject({});
export const events = z.object({
  name: name.optional(),
  events: z.array(z.looseObject({ id: z.string(), time: z.string(), event: z.string() })),
  nextCursor: z.string().optional(),
  revision: z
    .int()
    .min(0)
    .optional()
    .describe("Below the lock's revision if the log lacks the latest events of its slot"),
  sessionOwners: z
    .record(z.string(), z.string())
    .optional()
    .describe(
      "By the id of an event without an owner: that of its session, if the log has the session's opening",
    ),
});
export const caller = z.looseObject({
  principal: z.string(),
  namespace: z.string(),
  prefixes: z.array(z.string()).optional(),
  rights: z.array(z.string()),
  expires: z.string().optional(),
  needsKey: z.boolean(),
});

/** Error codes that clients can get. */
const shownCodes = (Object.keys(CODES) as ErrorCode[]).filter((code) => code !== 'not_owner');

const errorFields = {
  code: z.enum(shownCodes),
  detail: z.string(),
  retryable: z.boolean(),
  retryAfterMs: z.int().optional(),
  errors: z.array(z.object({ pointer: z.string(), detail: z.string() })).optional(),
};

export const problem = z
  .object({
    type: z.string(),
    title: z.string(),
    status: z.int(),
    ...errorFields,
    requestId: z.string(),
    holder: holder.optional(),
    queueLength: z.int().optional(),
    index: z.int().optional().describe('For an atomic batch, the index of the rejected op'),
    lockTokens: z
      .array(lockToken)
      .optional()
      .describe('The lock tokens of an atomic batch that failed with outcome_unknown'),
    delayEndsInMs: durationMs.optional(),
    lockToken: lockToken.optional(),
    sessionId: z.string().optional(),
    expiresInMs: durationMs.optional(),
  })
  .describe(
    'A problem document (RFC 9457). lock_held and wait_timeout include holder and queueLength, and ' +
      'delayEndsInMs during a lock delay. mode_conflict includes holder, and queue_full includes queueLength. ' +
      'outcome_unknown includes lockToken or sessionId. shard_unavailable includes expiresInMs (the earliest ' +
      'expiry) for a session that was not renewed in all of its slots',
  );
