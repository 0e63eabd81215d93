/** The schemas of /v1/waits. */
import * as z from 'zod';
import { LIMITS } from '../../platform/limits.ts';
import { CLAIM_FIELDS, durationMs, held, holder, identity, waiter } from '../claim-fields.ts';

const { name, owner, limit } = CLAIM_FIELDS;
const count = z.int().min(0);

export const waitedLock = z.object({
  name,
  limit,
  holders: z
    .array(holder.extend({ ...held.shape, ...identity.shape }))
    .describe(`The oldest holders, at most ${LIMITS.waitersShownMax}`),
  holderCount: count,
  waiters: z.array(waiter).describe(`In the order of the queue, at most ${LIMITS.waitersShownMax}`),
  queueLength: count.describe('All waiters, including standbys'),
  delayEndsInMs: durationMs.optional().describe('The remaining lock delay'),
});

export const cycle = z
  .object({ owners: z.array(owner), locks: z.array(name) })
  .describe('A possible deadlock. Each owner waits for the lock at its index, which the next owner holds');

export const waits = z.object({
  locks: z.array(waitedLock).describe('Longest wait first'),
  truncated: z.boolean().describe('More locks have waiters than were listed, or searched for cycles'),
  cycles: z.array(cycle),
  missing: z
    .array(z.string())
    .describe('Empty if the result is complete. Else process ids, or slots, waiters or sessions'),
});
