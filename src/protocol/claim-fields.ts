/**
 * Declares the fields of a claim that clients see, and which of them each kind of response has, in order.
 * The JSON writer (json/claim-writer.ts), the OpenAPI document and the console's types are derived from
 * this. test/api/claim-fields.test.ts compares the hand-written encoders with it.
 */
import * as z from 'zod';
import { LIMITS } from '../platform/limits.ts';
import { MODE_NAMES } from '../platform/op.ts';

export const TOKEN_TEXT = /^[A-Za-z0-9._~-]{22,64}$/;
export const durationMs = z.int().min(0);

export const CLAIM_FIELDS = {
  name: z.string().min(1).max(LIMITS.nameBytesMax),
  lockToken: z
    .string()
    .regex(TOKEN_TEXT)
    .describe('A UUID, or 22–64 characters. Use a new one for each claim, with at least 122 random bits'),
  fencingToken: z.int().min(1),
  mode: z.enum(MODE_NAMES),
  limit: z.int().optional(),
  permits: z.int().min(2).optional().describe('The permits of a claim on a semaphore; absent if 1'),
  owner: z.string(),
  sessionId: z.string(),
  ttlMs: z.int().min(LIMITS.ttlMsMin).max(LIMITS.ttlMsMax),
  expiresInMs: durationMs,
  waitedMs: durationMs,
  metadata: z
    .record(z.string(), z.unknown())
    .describe(`At most ${LIMITS.metadataBytesMax} bytes of JSON text`)
    .optional(),
};
export type ClaimField = keyof typeof CLAIM_FIELDS;

const all = z.object(CLAIM_FIELDS);

/** A claim as its own client sees it. */
export const claim = all.omit({ metadata: true }).partial({ owner: true, sessionId: true });
/** A claim as other clients see it: without the lock token and the session, which are secrets. */
export const holder = all.pick({
  owner: true,
  fencingToken: true,
  mode: true,
  permits: true,
  expiresInMs: true,
});
/** A holder in the state of a lock. */
export const stateHolder = holder.extend({ metadata: CLAIM_FIELDS.metadata });
const atLeast = z.literal(true).optional().describe('The true time is unknown, and may be longer');
/** How long the oldest claim of a lock has been held. */
export const held = z.object({ heldMs: durationMs, heldAtLeast: atLeast });
/** Only in `?waiters=true` and /v1/waits, where a claim without an owner has that of its session. */
export const identity = z.object({
  principal: z.string().optional().describe('Only for admins'),
  ownerUnknown: z.boolean().optional().describe("The owner of the claim's session could not be read"),
});
export const waitId = z.int().min(1).describe('Names one wait for this lock, for cancel-wait');
/** `waitedMs` is absent while the waiter's client is reconnecting. */
export const waiter = all
  .pick({ owner: true, mode: true, permits: true, waitedMs: true })
  .partial({ waitedMs: true })
  .extend({
    waitId,
    waitedAtLeast: atLeast,
    standby: z.boolean().optional().describe('The wait lasts for ever by design'),
    ...identity.shape,
  });
/** A lock in /v1/waits. */
export const waitedLock = z.object({
  name: CLAIM_FIELDS.name,
  limit: CLAIM_FIELDS.limit,
  holders: z
    .array(holder.extend({ ...held.shape, ...identity.shape }))
    .describe(`The oldest holders, at most ${LIMITS.waitersShownMax}`),
  holderCount: z.int().min(0).describe('All holders, including those whose grant is still being stored'),
  waiters: z.array(waiter).describe(`In the order of the queue, at most ${LIMITS.waitersShownMax}`),
  queueLength: z.int().min(0).describe('All waiters, including standby waiters'),
  delayEndsInMs: durationMs.optional().describe('The remaining lock delay'),
});
/** A claim that a verify has found to be current. */
export const verified = all.pick({ fencingToken: true, expiresInMs: true });
export const session = all
  .pick({ sessionId: true, owner: true, ttlMs: true, expiresInMs: true, waitedMs: true })
  .partial({ owner: true });

export type Holder = Readonly<z.infer<typeof holder>>;
export type StateHolder = Readonly<z.infer<typeof stateHolder>>;
export type Held = Readonly<z.infer<typeof held>>;
export type Waiter = Readonly<z.infer<typeof waiter>>;
export type WaitedLock = Readonly<z.infer<typeof waitedLock>>;
export type Session = Readonly<z.infer<typeof session>>;

/** Returns members of a JSON object. */
export function renderHeld({ heldMs, heldAtLeast }: Held): string {
  return `"heldMs":${heldMs}${heldAtLeast ? ',"heldAtLeast":true' : ''}`;
}
