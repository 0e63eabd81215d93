/**
 * Constants of the binary protocol (docs/reference/protocol.md). They are separate constants so that
 * bundlers can inline them.
 */

/**
 * The subprotocols that the client offers, the preferred one first. Every server accepts the last one, so its first
 * response can show that it is too old.
 */
export const PROTOCOLS = ['holdfast.v1.4.bin', 'holdfast.v1.bin'];
/** Offered before them for direct routing: they add the event ROUTES. */
export const ROUTED_PROTOCOLS = ['holdfast.v1.4.routed.bin'];

/** The id of responses and events that belong to no request. */
export const NO_REQUEST = 0xffff_ffff;
/** A ping uses the highest id that a request may have. The ids of calls count up from 0. */
export const PING_ID = 0xffff_fffe;

/** Size of the head of a request: size, op, flags, id. */
export const HEAD_BYTES = 8;

// ---- status numbers of events
export const QUEUED = 100;
export const CHANGED = 101;
export const EXPIRED = 102;
export const FORCED = 103;
export const SESSION_ENDED = 104;
export const CONTENDED = 105;
export const MOVE = 106;
export const ROUTES = 107;
export const RELEASED = 108;

// ---- flags of requests
/** In an adopt: an owner follows the strings. */
export const HAS_OPTIONAL = 2;
/** Subscribes this socket to the events that the claim is lost or contended. */
export const WANTS_EVENTS = 4;
/** In a release: no copy of the claim's acquire can still arrive. */
export const SENT_ONCE = 16;
/** In an acquire: a firing follows the strings. */
export const HAS_FIRING = 32;
/** In an acquire: its wait may last for ever by design. */
export const STANDBY = 64;
/** In a release: the outcome of its firing. */
export const SUCCEEDED = 32;
export const FAILED = 64;
/** In a release: the event RELEASED may precede its commit. */
export const EARLY = 128;

/** Among the features in the response to a ping: the server knows the flag EARLY. */
export const OFFERS_EARLY = 1;

/**
 * ---- fields of requests, in their order
 *
 * Each field has one bit in the low byte. The high byte is the field's size in the fixed part of the
 * body, so a sum of fields also gives the size of that part.
 */
export const TTL = 0x0401;
export const FENCING_TOKEN = 0x0802;
export const NAME = 0x0204;
export const TOKEN = 0x0108;
export const OWNER = 0x0210;
export const METADATA = 0x0220;
export const REASON = 0x0240;
/** Only an adopt has it, so it needs no bit. */
export const OLD_TOKEN = 0x0100;
/** The fixed part of the acquire options, the session id, and an idempotency key, which is always empty. */
export const OPTIONAL = 0x0d80;
/** Set in the mode when an extension with further options follows the fixed options. */
export const HAS_EXTENSION = 0x80;

// ---- sections of responses, in their order
export const CLAIM = 1;
export const LOCK_TOKEN = 2;
export const HOLDER = 8;
export const QUEUE = 16;
export const STATE = 32;
export const VERDICT = 64;
export const DETAIL = 128;
