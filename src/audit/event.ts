/**
 * The events of the audit trail: one JSON object for each thing that happened to a
 * lock or a session. docs/reference/audit-events.md has the schema for readers, and a test compares
 * the two.
 *
 * The exact serialization is part of the format, because events are chained by the hashes of their JSON.
 * Members appear in schema order, without spaces.
 */
import { Buffer } from 'node:buffer';
import { hash } from 'node:crypto';
import * as z from 'zod';

/** Incremented when a member changes its meaning, but not when a member is added. */
export const EVENT_VERSION = 1;

export const EVENT_KINDS = [
  'granted',
  'renewed',
  'downgraded',
  'released',
  'expired',
  'forced',
  'queued',
  'withdrawn',
  'session_opened',
  'session_ended',
  'firing',
  'moved',
  'gap',
] as const;

/**
 * Hashes are truncated to 16 bytes, enough to make finding a second event with the same hash infeasible. In
 * base64url the last character then holds two bits.
 */
export const HASH_CHARACTERS = 22;
const ALPHABET = 'ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_';
/** By character code: the code of the character that keeps only its first two bits. */
const TRUNCATED = Uint8Array.from({ length: 128 }, (_, code) =>
  ALPHABET.charCodeAt(ALPHABET.indexOf(String.fromCharCode(code)) & 0b110000),
);
const HASH = /^[\w-]{22}$/;
const TIME = /^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}Z$/;

const count = z.int().positive();

const schema = z
  .object({
    version: z.literal(EVENT_VERSION).describe('version of this schema'),
    id: z.string().describe('cluster/slot/number/place: the same event always has the same id'),
    time: z
      .string()
      .regex(TIME)
      .describe("such as 2026-12-18T03:12:00.123Z, by the clock of the slot's owner"),
    event: z.enum(EVENT_KINDS),
    slot: z.int().min(0).max(65_535),
    number: count.describe('the order within the slot'),
    place: z
      .int()
      .min(0)
      .describe('the order among events with the same number: one forced release can end many claims'),
    namespace: z.string().optional().describe('absent: default'),
    lock: z.string().optional().describe('name of the lock; absent for sessions, moved and gap'),
    fencingToken: count.optional().describe('fencing token of the claim; a waiter has none yet'),
    mode: z.enum(['shared', 'semaphore']).optional().describe('absent: exclusive'),
    limit: count.optional().describe('permits of a semaphore'),
    permits: count.optional().describe('permits of the claim or waiter; absent: 1'),
    ttlMs: count.optional().describe('granted, renewed, downgraded, session_opened'),
    principal: z.string().optional().describe('principal that the claim, waiter or session belongs to'),
    owner: z.string().optional().describe('label supplied by the client'),
    session: z
      .string()
      .optional()
      .describe('keyed hash of the session id, because the id itself is a secret'),
    address: z
      .string()
      .optional()
      .describe('IP address of the client; absent if unknown or if no request caused the event'),
    by: z.string().optional().describe('forced, withdrawn, firing: the admin who caused it'),
    firing: z.string().optional().describe('firing: its key'),
    attempts: count.optional().describe('firing: how often it has started'),
    why: z
      .string()
      .optional()
      .describe(
        'forced, or withdrawn by an admin: the reason that was given. Otherwise a word, see docs/reference/audit-events.md',
      ),
    heldMs: z
      .int()
      .min(0)
      .optional()
      .describe('how long the claim was held; absent if an earlier owner of the slot granted it'),
    from: count.optional().describe('gap: number of the first effect without events; `number` is the last'),
    shard: z.string().optional().describe('moved: the new shard of the slot'),
    previous: z
      .string()
      .regex(HASH)
      .optional()
      .describe('hash of the previous event in the slot; absent in the first event'),
  })
  .describe('An event of the audit trail of Holdfast');

export type AuditEvent = z.infer<typeof schema>;
export type EventKind = AuditEvent['event'];

/** An event's position in its chain. */
export interface EventPosition {
  /** The schema version. */
  readonly version: number;
  readonly cluster: string;
  readonly slot: number;
  readonly number: number;
  readonly place: number;
  /** Hash of the previous event in the slot. */
  readonly previous: string | undefined;
}

/** Rebuilds an event's JSON from its position and its other members, given as JSON without braces. */
export function eventText(of: EventPosition, members: string): string {
  const end = of.previous === undefined ? '}' : `${PREVIOUS}${of.previous}"}`;
  return `{"version":${of.version},"id":"${of.cluster}/${of.slot}/${of.number}/${of.place}",${members}${end}`;
}

/** Starts the last member of every event except the first of a slot. */
export const PREVIOUS = ',"previous":"';

/** Returns the schema as JSON Schema (draft 2020-12). */
export function eventSchema(): object {
  // Input mode allows unknown members, which later versions may add.
  return z.toJSONSchema(schema, { io: 'input' });
}

/** Parses an event's JSON. @throws ZodError, SyntaxError */
export function parseEvent(text: string): AuditEvent {
  return schema.parse(JSON.parse(text));
}

/** Returns the hash that the slot's next event carries in `previous`. */
export function hashOfEvent(text: string | Uint8Array): string {
  const bytes = Buffer.allocUnsafe(HASH_CHARACTERS);
  writeHashOfEvent(text, bytes, 0);
  return bytes.toString('latin1');
}

/** Writes the characters of `hashOfEvent(text)` to `to`. */
export function writeHashOfEvent(text: string | Uint8Array, to: Uint8Array, at: number): void {
  // Node returns a digest several times faster as a string than as a buffer.
  const whole = hash('sha256', text, 'base64url');
  const last = HASH_CHARACTERS - 1;
  for (let i = 0; i < last; i++) to[at + i] = whole.charCodeAt(i);
  to[at + last] = TRUNCATED[whole.charCodeAt(last)];
}
