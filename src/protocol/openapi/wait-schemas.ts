/** The schemas of /v1/waits. */
import * as z from 'zod';
import { CLAIM_FIELDS, waitedLock } from '../claim-fields.ts';

const { name, owner } = CLAIM_FIELDS;

export const cycle = z
  .object({ owners: z.array(owner), locks: z.array(name) })
  .describe('A possible deadlock. Each owner waits for the lock at its index, which the next owner holds');

export const waits = z.object({
  locks: z.array(waitedLock).describe('Longest wait first'),
  truncated: z.boolean().describe('More locks have waiters than were listed'),
  cycles: z.array(cycle),
  missing: z
    .array(z.string())
    .describe('Empty if the result is complete. Else process ids, or slots, claims, waiters or sessions'),
});
