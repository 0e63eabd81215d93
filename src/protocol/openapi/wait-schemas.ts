/** The schemas of /v1/waits. */
import * as z from 'zod';
import { LIMITS } from '../../platform/limits.ts';
import { CLAIM_FIELDS, identity, waitedLock, waitId } from '../claim-fields.ts';
import { text } from './schemas.ts';

const { name, owner } = CLAIM_FIELDS;

export const cycle = z
  .object({ owners: z.array(owner), locks: z.array(name) })
  .describe('A possible deadlock. Each owner waits for the lock at its index, which the next owner holds');

export const cancelWaitBody = z.strictObject({
  waitId: waitId.optional(),
  owner: text(0, LIMITS.ownerBytesMax)
    .optional()
    .describe('The owner of the waiters, or of their sessions. Required without waitId'),
  reason: text(1, LIMITS.reasonBytesMax).describe('For the log and the audit trail. It must not be blank'),
});
export const cancelled = z.object({
  cancelled: z.int().min(0).describe('How many waits have ended'),
  waits: z
    .array(z.object({ waitId, owner, principal: identity.shape.principal }))
    .describe('These waits, in the order of the queue'),
});

export const waits = z.object({
  locks: z.array(waitedLock).describe('Longest wait first'),
  truncated: z.boolean().describe('More locks have waiters than were listed'),
  cycles: z.array(cycle),
  missing: z
    .array(z.string())
    .describe(
      'Empty if the result is complete. Else shard:NAME, process ids, or slots, claims, waiters or sessions',
    ),
});
