/** The schemas of ops that have the lock's name in the body: alone, and in a batch. */
import * as z from 'zod';
import { LIMITS } from '../../platform/limits.ts';
import { ACQUIRE_OPTIONS } from '../acquire-options.ts';
import { FORCED_MAX } from '../binary/trailers.ts';
import { claim, session } from '../claim-fields.ts';
import { conditional, has, without } from './rules.ts';
import {
  ACQUIRE_RULES,
  acquireOf,
  adoptBody,
  jsonSchema,
  lockName,
  lockState,
  lockToken,
  problem,
  renewBody,
  sessionBody,
  sessionId,
  text,
  verdict,
  VERIFY_RULES,
  verifyBody,
} from './schemas.ts';

export const forced = z
  .array(z.int().min(0))
  .max(FORCED_MAX)
  .optional()
  .describe(
    'Only from a keep-alive: verify the locks with these fencing tokens, which may have been forced out. 0 means all locks',
  );

const own = { name: lockName, lockToken };
const outcome = z.enum(['succeeded', 'failed']).optional().describe("The outcome of the claim's firing");

export const acquireRequest = acquireOf(ACQUIRE_OPTIONS, own).meta(ACQUIRE_RULES);
export const renewRequest = z.strictObject({ ...own, ...renewBody.shape });
export const releaseRequest = z.strictObject({ ...own, outcome });

const item = <T extends z.ZodRawShape>(op: string, fields: T) =>
  z.strictObject({ op: z.literal(op), ...fields });

export const batchItem = z.discriminatedUnion('op', [
  acquireOf(
    ACQUIRE_OPTIONS.filter(({ isNotInBatches }) => !isNotInBatches),
    {
      op: z.literal('acquire'),
      name: lockName,
      lockToken: lockToken.optional(),
      idempotencyKey: text(1, LIMITS.idempotencyKeyBytesMax).optional(),
    },
  ).meta(ACQUIRE_RULES),
  item('renew', renewRequest.shape),
  item('release', releaseRequest.shape),
  item('downgrade', own),
  item('adopt', { ...own, ...adoptBody.shape }),
  item('get', {
    name: lockName,
    consistency: z.enum(['strong', 'cached']).optional(),
    waiters: z.boolean().optional(),
  }),
  item('verify', { name: lockName, ...verifyBody.shape }).meta(VERIFY_RULES),
  item('session.open', sessionBody.shape),
  item('session.keepalive', { sessionId }),
  item('session.end', { sessionId }),
]);

/** Every field of these objects, as an optional one. A `default` would make generated clients send it with each op. */
function anyFieldOf(objects: readonly z.ZodObject[]): Record<string, z.ZodType> {
  const fields = objects.toReversed().flatMap(({ shape }) => Object.entries<z.ZodType>(shape));
  return Object.fromEntries(
    fields.map(([field, schema]) => [field, schema.optional().meta({ default: undefined })]),
  );
}

const batchOp = z
  .strictObject({
    ...anyFieldOf(batchItem.options),
    op: z.enum(batchItem.options.map(({ shape }) => shape.op.value)),
  })
  .meta({ title: 'BatchOp', ...conditional({ required: ['op'] }, jsonSchema(batchItem)) });

export const batchBody = z
  .strictObject({
    atomic: z.boolean().optional().meta({
      default: false,
      description:
        'Acquire all locks or none. The ops must be acquires of distinct locks; the status is 409 if one is rejected',
    }),
    stragglerMs: z.int().min(1).max(LIMITS.requestTimeoutMsMax).optional().meta({
      description:
        "Ops that are still open this long after a shard's first result get outcome_unknown. An atomic batch ignores it",
    }),
    ops: z.array(batchOp).max(LIMITS.batchOpsMax),
  })
  .meta(
    conditional(has('atomic', true), {
      properties: { ops: { items: { ...has('op', 'acquire'), ...without('firing') } } },
    }),
  );

const batchResult = z
  .object({
    ...anyFieldOf([claim, lockState, verdict, session.extend({ forced }), problem]),
    status: z.int().min(200).max(599),
    code: z.string().optional().describe('The error code, if the status is 400 or above'),
  })
  .meta({ title: 'BatchResult', description: 'The same body as for the op alone, with its status' });

export const batchResults = z.object({ results: z.array(batchResult) });
