/**
 * The schemas of JSON requests and answers, for the OpenAPI document. Requests are
 * checked by hand-written code (json-request.ts); a test compares the two.
 *
 * JSON Schema cannot express lengths in bytes, so the descriptions have them.
 */
import * as z from 'zod';
import { CODES, type ErrorCode } from '../errors.ts';
import { LIMITS } from '../limits.ts';
import { MODE_NAMES } from '../op.ts';
import { TOP_ORDERS } from './top.ts';

const ttlMs = z.int().min(LIMITS.ttlMsMin).max(LIMITS.ttlMsMax);
const name = z
  .string()
  .min(1)
  .max(LIMITS.nameBytesMax)
  .describe(`1–${LIMITS.nameBytesMax} bytes of UTF-8 without control characters, not "." or ".."`);
const TOKEN_TEXT = /^[A-Za-z0-9._~-]{22,64}$/;
const lockToken = z
  .string()
  .regex(TOKEN_TEXT)
  .describe('A UUID, or 22–64 characters. Fresh for each claim, with at least 122 random bits');
const owner = z.string().max(LIMITS.ownerBytesMax).describe(`At most ${LIMITS.ownerBytesMax} bytes of UTF-8`);
const metadata = z
  .record(z.string(), z.unknown())
  .describe(`At most ${LIMITS.metadataBytesMax} bytes of JSON text`);
const fencingToken = z.int().min(1);
const durationMs = z.int().min(0);

const sessionId = z
  .string()
  .regex(TOKEN_TEXT)
  .describe('A UUID, or 22–64 characters; as secret as a lock token');

const acquireFields = {
  ttlMs: ttlMs.optional().meta({ default: LIMITS.ttlMsDefault }),
  mode: z.enum(MODE_NAMES).optional().meta({ default: 'exclusive' }),
  limit: z
    .int()
    .min(1)
    .max(LIMITS.holdersMax)
    .optional()
    .describe('How many clients can hold it. Required for the mode semaphore, not allowed for others'),
  waitMs: z
    .int()
    .min(0)
    .max(LIMITS.waitMsMax)
    .optional()
    .meta({ default: 0, description: 'How long to wait for the lock; 0 = do not wait. Not in batches' }),
  lockDelayMs: z.int().min(0).max(LIMITS.lockDelayMsMax).optional().meta({
    default: 0,
    description: 'How long nobody gets the lock after the claim has ended without a release',
  }),
  lockToken: lockToken.optional(),
  sessionId: sessionId.optional().describe('The session that the claim belongs to, instead of a ttlMs'),
  owner: owner.optional(),
  metadata: metadata.optional(),
};
const idempotencyKey = z
  .string()
  .min(1)
  .max(LIMITS.idempotencyKeyBytesMax)
  .describe(
    `1–${LIMITS.idempotencyKeyBytesMax} bytes of UTF-8 without control characters; instead of lockToken`,
  );
const renewFields = { ttlMs: ttlMs.optional(), metadata: metadata.optional() };
const verifyFields = { fencingToken: fencingToken.optional(), lockToken: lockToken.optional() };

interface Acquire {
  readonly ttlMs?: number | undefined;
  readonly mode?: string | undefined;
  readonly limit?: number | undefined;
  readonly sessionId?: string | undefined;
  readonly lockToken?: string | undefined;
  readonly idempotencyKey?: string | undefined;
}

/** Checks which fields can be used together, which JSON Schema cannot express. */
function fieldsFitTogether(acquire: Acquire): boolean {
  return (
    (acquire.mode === 'semaphore') === (acquire.limit !== undefined) &&
    (acquire.sessionId === undefined || acquire.ttlMs === undefined) &&
    (acquire.idempotencyKey === undefined || acquire.lockToken === undefined)
  );
}

export const acquireBody = z.strictObject(acquireFields).refine(fieldsFitTogether);
export const renewBody = z.strictObject(renewFields);
export const verifyBody = z.strictObject(verifyFields).describe('Either fencingToken or lockToken');
export const sessionBody = z.strictObject({
  ttlMs: ttlMs.optional().meta({ default: LIMITS.ttlMsDefault }),
  owner: owner.optional(),
  sessionId: sessionId.optional(),
});

const { waitMs: _, ...acquireInBatch } = acquireFields;
const item = <T extends z.ZodRawShape>(op: string, fields: T) =>
  z.strictObject({ op: z.literal(op), name, ...fields });

export const batchItem = z.discriminatedUnion('op', [
  item('acquire', { ...acquireInBatch, idempotencyKey: idempotencyKey.optional() }).refine(fieldsFitTogether),
  item('renew', { ...renewFields, lockToken }),
  item('release', { lockToken }),
  item('get', { consistency: z.enum(['strong', 'cached']).optional(), waiters: z.boolean().optional() }),
  item('verify', verifyFields),
]);

export const batchBody = z.strictObject({
  atomic: z
    .boolean()
    .optional()
    .meta({ default: false, description: 'All or none. Only acquires; 409 when one of them was refused' }),
  ops: z.array(batchItem).max(LIMITS.batchOpsMax),
});

const mode = z.enum(MODE_NAMES);
const holder = z.object({ owner: z.string(), fencingToken, mode, expiresInMs: durationMs });

export const claim = z.object({
  name,
  lockToken,
  fencingToken,
  mode,
  limit: z.int().optional(),
  owner: z.string().optional(),
  sessionId: z.string().optional(),
  ttlMs,
  expiresInMs: durationMs,
  waitedMs: durationMs,
});

export const session = z.object({
  sessionId: z.string(),
  owner: z.string().optional(),
  ttlMs,
  expiresInMs: durationMs,
  waitedMs: durationMs,
});

export const released = z.object({
  released: z.int().min(0).describe('How many claims were ended'),
});

const waiter = z.object({ owner: z.string(), mode, waitedMs: durationMs.optional() });

export const lockState = z.object({
  name,
  held: z.boolean(),
  mode: mode.optional(),
  limit: z.int().optional(),
  holders: z.array(holder.extend({ metadata: metadata.optional() })),
  queueLength: z.int().min(0),
  heldMs: durationMs.optional(),
  waiters: z.array(waiter).optional(),
  delayEndsInMs: durationMs
    .optional()
    .describe(
      'While a lock delay runs, after a claim that was not released: nobody gets the lock for that long',
    ),
  revision: z.int().min(0),
  source: z.enum(['shard', 'cache']),
  ageMs: durationMs,
});

export const lockList = z.object({ locks: z.array(lockState), nextCursor: z.string().optional() });

const topCount = z.int().min(0);
const missing = z.array(z.string()).describe('Ids of the processes that did not answer in time');
export const topLocks = z.object({
  by: z.enum(TOP_ORDERS),
  windowMs: durationMs.describe('waited and taken are counted for so long'),
  locks: z.array(
    z.object({
      name,
      waited: topCount.describe('Acquires that had to wait or were refused'),
      taken: topCount.describe('Grants'),
      heldMs: durationMs,
      queueLength: topCount,
      holders: z.array(holder).describe(`The oldest, at most ${LIMITS.topHoldersMax}`),
    }),
  ),
  missing,
});
export const topHistory = z.object({
  by: z.enum(['contention', 'rate']),
  stepMs: durationMs,
  from: z.int().min(0).describe('When the first count began, in ms since 1970'),
  locks: z.array(z.object({ name, counts: z.array(topCount).length(LIMITS.topHistoryMinutes) })),
  missing,
});
export const verdict = z.object({
  current: z.boolean(),
  fencingToken: fencingToken.optional(),
  expiresInMs: durationMs.optional(),
});
export const batchResults = z.object({
  results: z.array(
    z.object({ status: z.int() }).loose().describe('The same body as for the op alone, with its status'),
  ),
});

const count = z.int().min(0);
const shardSettings = z.looseObject({
  name: z.string(),
  engine: z.enum(['etcd', 'embedded']),
  endpoints: z
    .union([z.array(z.string()), z.record(z.string(), z.array(z.string()))])
    .optional()
    .describe('With places: by region'),
  weight: count.optional(),
  place: z.string().optional(),
});
const movesPerSecond = z.int().min(1).max(LIMITS.movesPerSecondMax);

export const shardsBody = z
  .object({
    shards: z.array(shardSettings),
    slots: z.int().optional(),
    places: z.array(z.object({ name: z.string(), regions: z.array(z.string()) })).optional(),
    version: count.optional(),
    movesPerSecond: movesPerSecond.optional(),
  })
  .describe('A shards file as JSON');
export const planBody = shardsBody
  .partial({ shards: true })
  .extend({ balance: z.boolean().optional() })
  .describe('A shards file as JSON, or only balance: true');
export const resumeBody = z.object({ movesPerSecond: movesPerSecond.optional() });

export const restoredBody = z.object({
  shard: z.string(),
  longestTtlMs: ttlMs.optional(),
  acceptTwoHolders: z.boolean().optional(),
  unnoticed: z.boolean().optional(),
});
export const lostBody = restoredBody.pick({ shard: true, longestTtlMs: true });
export const shardRestored = z.object({
  shard: z.string(),
  slots: count,
  waitMs: durationMs,
  waitFrom: z.enum(['stated', 'noted', 'unnoted']).optional(),
});

const restartNotes = z.array(z.string()).describe('Settings that take effect only after a restart');
export const shardsPlanned = z.object({
  notes: restartNotes,
  version: count,
  moves: z.array(z.object({ from: z.string(), to: z.string(), slots: count, locks: count, bytes: count })),
  slotsToMove: count,
  expectedMs: durationMs,
  obstacles: z.array(z.string()),
  weights: z.record(z.string(), count).optional().describe('With balance: what was proposed'),
});
export const shardsStatus = z.object({
  cluster: z.string(),
  notes: restartNotes.optional(),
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
    delayEndsInMs: durationMs.optional(),
    lockToken: lockToken.optional(),
    sessionId: z.string().optional(),
    expiresInMs: durationMs.optional(),
  })
  .describe(
    'RFC 9457. holder and queueLength with lock_held and wait_timeout, delayEndsInMs while a lock delay runs, ' +
      'holder with mode_conflict, ' +
      'queueLength with queue_full, lockToken or sessionId with outcome_unknown, ' +
      'expiresInMs (the earliest expiry) with shard_unavailable for a session that was not renewed everywhere',
  );
