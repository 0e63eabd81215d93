/**
 * Numbers of the binary protocol, see docs/reference/protocol.md. They are single constants, which
 * bundlers put where they are used.
 */

/** The id of answers and events that belong to no request. */
export const NO_REQUEST = 0xffff_ffff;

/** Size of the head of a request: size, op, flags, id. */
export const HEAD_BYTES = 8;

// ---- status numbers of events
/** The next two mean: released by force, and its session ended. */
export const EXPIRED = 102;
export const CONTENDED = 105;

// ---- flags of requests
export const HAS_MORE = 2;
/** Asks the service to tell this socket when the claim is lost or contended. */
export const WANTS_EVENTS = 4;

/**
 * ---- fields of requests, in their order
 *
 * Each has one bit in the low byte. The high byte is how many bytes it takes among the
 * numbers, so a sum of fields also says how long its numbers are.
 */
export const TTL = 0x0401;
export const FENCING_TOKEN = 0x0802;
export const NAME = 0x0204;
export const TOKEN = 0x0108;
export const OWNER = 0x0210;
export const METADATA = 0x0220;
export const REASON = 0x0240;
/** Mode, limit, waitMs, lockDelayMs, session id, and an idempotency key, which this client never sends. */
export const MORE = 0x0d80;

// ---- sections of answers, in their order
export const CLAIM = 1;
export const LOCK_TOKEN = 2;
export const HOLDER = 8;
export const QUEUE = 16;
export const STATE = 32;
export const VERDICT = 64;
export const DETAIL = 128;
