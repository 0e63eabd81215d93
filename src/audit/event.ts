/**
 * The events of the audit trail: one JSON object for each thing that happened to a
 * lock or a session. docs/operating/audit.md has the schema for readers, and a test compares
 * the two.
 *
 * The text of an event is part of the format, because events are chained by the
 * hashes of their texts: members in the order of the schema, no spaces.
 */
import { hash } from 'node:crypto';
import * as z from 'zod';

/** Raised when a member changes its meaning. New members don't raise it. */
export const EVENT_VERSION = 1;

export const EVENT_KINDS = [
  'granted',
  'renewed',
  'released',
  'expired',
  'forced',
  'queued',
  'withdrawn',
  'session_opened',
  'session_ended',
  'moved',
  'gap',
] as const;

/**
 * Hashes are cut to 16 bytes: enough that nobody finds another event with the same one. As text in base64url, their
 * last character stands for two bits.
 */
const HASH_CHARACTERS = 22;
const ALPHABET = 'ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_';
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
    fencingToken: count.optional().describe('of the claim. A waiter has none yet'),
    mode: z.enum(['shared', 'semaphore']).optional().describe('absent: exclusive'),
    limit: count.optional().describe('places of a semaphore'),
    ttlMs: count.optional().describe('granted, renewed, session_opened'),
    principal: z
      .string()
      .optional()
      .describe('whom the claim, place in the queue or session belongs to: the principal of an API key'),
    owner: z.string().optional().describe('label that the client gave'),
    session: z
      .string()
      .optional()
      .describe("the session, by a keyed hash of its id: the id itself is the session's secret"),
    address: z
      .string()
      .optional()
      .describe('IP address of the client whose request it was; absent: no request, or not known'),
    by: z.string().optional().describe('forced: principal of whoever did it'),
    why: z
      .string()
      .optional()
      .describe('forced: the reason that was given. For other events a word, see docs/operating/audit.md'),
    heldMs: z
      .int()
      .min(0)
      .optional()
      .describe('how long the claim was held; absent if an earlier owner of the slot granted it'),
    from: count.optional().describe('gap: number of the first effect without events; `number` is the last'),
    shard: z.string().optional().describe('moved: where the slot is now'),
    previous: z
      .string()
      .regex(HASH)
      .optional()
      .describe('hash of the event before it in its slot; absent in the first one'),
  })
  .describe('An event of the audit trail of Holdfast');

export type AuditEvent = z.infer<typeof schema>;
export type EventKind = AuditEvent['event'];

/** Where an event stands. */
export interface EventPosition {
  /** Of the schema. */
  readonly version: number;
  readonly cluster: string;
  readonly slot: number;
  readonly number: number;
  readonly place: number;
  /** Hash of the event before it in its slot. */
  readonly previous: string | undefined;
}

/** @param members all of an event but its place in the chain, as JSON without braces */
export function eventText(of: EventPosition, members: string): string {
  const end = of.previous === undefined ? '}' : `${PREVIOUS}${of.previous}"}`;
  return `{"version":${of.version},"id":"${of.cluster}/${of.slot}/${of.number}/${of.place}",${members}${end}`;
}

/** The last member of an event, if it isn't the first of its slot. */
export const PREVIOUS = ',"previous":"';

/** Returns the schema as JSON Schema (draft 2020-12). */
export function eventSchema(): object {
  // As input: later versions may add members.
  return z.toJSONSchema(schema, { io: 'input' });
}

/** Reads the text of an event. @throws ZodError, SyntaxError */
export function parseEvent(text: string): AuditEvent {
  return schema.parse(JSON.parse(text));
}

/** Returns what the next event of the slot has in `previous`. */
export function hashOfEvent(text: string | Uint8Array): string {
  // Cutting the text is several times quicker than cutting the bytes, and every event is hashed.
  const whole = hash('sha256', text, 'base64url');
  const last = ALPHABET.indexOf(whole[HASH_CHARACTERS - 1]);
  return whole.slice(0, HASH_CHARACTERS - 1) + ALPHABET[last & 0b110000];
}
