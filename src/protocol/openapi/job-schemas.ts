/** The schemas of the routes under /v1/jobs. */
import * as z from 'zod';
import { CLAIM_FIELDS } from '../claim-fields.ts';
import { firingKey, keepMs } from './schemas.ts';

const { name, owner } = CLAIM_FIELDS;
const time = z.string().meta({ format: 'date-time' });
const nextCursor = z.string().optional();

const firing = z
  .object({
    key: z.string(),
    outcome: z.enum(['running', 'succeeded', 'failed', 'lost']),
    skipped: z.boolean().describe('An admin has marked it as succeeded'),
    owner,
    startedAt: time,
    endedAt: time.nullable().describe('Null while an attempt is running'),
    attempts: z.int().min(0).describe('How often it has started. 0 if it was skipped instead'),
  })
  .describe('The record of a firing. Its owner and times are those of the latest attempt');

export const job = z.object({ name, firings: z.array(firing).describe('Newest first'), nextCursor });
const failed = z
  .object({ count: z.int().min(1), firings: z.array(firing).describe('The newest five') })
  .optional()
  .describe('The firings that failed or were lost in the last 24 hours, and have not run again');
const failing = z
  .boolean()
  .describe('The latest attempt that has ended did not succeed, also if another is running');
export const jobList = z.object({
  jobs: z.array(z.object({ name, last: firing, failing, failed })),
  nextCursor,
  missing: z.array(z.string()).optional().describe('With `partial`: the shards that are down, and left out'),
});
export const resetBody = z.strictObject({ key: firingKey });
export const skipBody = z.strictObject({ key: firingKey, keepMs });
