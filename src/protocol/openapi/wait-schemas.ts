/** The schemas of /v1/waits. */
import * as z from 'zod';
import { LIMITS } from '../../platform/limits.ts';
import { CLAIM_FIELDS, waitedLock } from '../claim-fields.ts';
import { text } from './schemas.ts';

const { name, owner } = CLAIM_FIELDS;

export const cycle = z
  .object({ owners: z.array(owner), locks: z.array(name) })
  .describe('A possible deadlock. Each owner waits for the lock at its index, which the next owner holds');

export const cancelWaitBody = z.strictObject({
  owner: text(0, LIMITS.ownerBytesMax).describe('The owner of the waiters, or of their sessions'),
  reason: text(1, LIMITS.reasonBytesMax).describe('For the audit trail. It must not be blank'),
});
export const cancelled = z.object({ cancelled: z.int().min(0).describe('How many waits have ended') });

export const waits = z.object({
  locks: z.array(waitedLock).describe('Longest wait first'),
  truncated: z.boolean().describe('More locks have waiters than were listed'),
  cycles: z.array(cycle),
  missing: z
    .array(z.string())
    .describe('Empty if the result is complete. Else shard:NAME, process ids, or slots, claims, waiters or sessions'),
});
