/**
 * Validates names, lock tokens, owners, metadata and other fields as bytes (docs/reference/api.md). All
 * protocols share these checks. Each returns '' or an error message that says what is allowed.
 */
import { Buffer, isUtf8 } from 'node:buffer';
import { LIMITS } from '../platform/limits.ts';
import { Kind, type Op } from '../platform/op.ts';
import { copyWords, hasUnprintableByte, viewOf } from '../platform/byte-ranges.ts';

const NAME_LENGTH = `a lock name must have 1–${LIMITS.nameBytesMax} bytes`;
const NAME_DOTS = 'a lock name must not be "." or ".."';
const NAME_TEXT = 'a lock name must be UTF-8 without control characters';
const TOKEN = `a lock token must be a UUID or ${LIMITS.tokenBytesMin}–${LIMITS.tokenBytesMax} characters of A-Z a-z 0-9 . _ ~ -`;
const SESSION_ID = TOKEN.replace('lock token', 'session id');
const REASON = `the reason must have 1–${LIMITS.reasonBytesMax} bytes of UTF-8 without control characters`;
const IDEMPOTENCY_KEY = `an Idempotency-Key must have 1–${LIMITS.idempotencyKeyBytesMax} bytes of UTF-8 without control characters`;
const OWNER = `an owner must have at most ${LIMITS.ownerBytesMax} bytes of UTF-8 without control characters`;
const METADATA = `metadata must be a JSON object of at most ${LIMITS.metadataBytesMax} bytes`;
const TTL_ALLOWED = `ttlMs must be an integer from ${LIMITS.ttlMsMin} to ${LIMITS.ttlMsMax}`;

/** Validates the `@place:` prefix of a lock name. Returns '' or an error message. */
export type PlaceCheck = (bytes: Uint8Array, at: number, length: number) => string;

let checkPlace: PlaceCheck = () => '';
/** Names shorter than this go through the full check. */
let fastNameMin = 3;

/**
 * Call once at startup if the cluster has places. All names then go through the full check, which
 * includes `check`.
 */
export function checkPlacesWith(check: PlaceCheck): void {
  checkPlace = check;
  fastNameMin = Infinity;
}

export const UUID_BYTES = 16;
export const UUID_TEXT_BYTES = 36;
const DOT = 0x2e;
const DASH = 0x2d;

export function checkName(bytes: Uint8Array, at: number, length: number): string {
  if (length === 0 || length > LIMITS.nameBytesMax) return NAME_LENGTH;
  if (!isPlainText(bytes, at, length)) return NAME_TEXT;
  if (bytes[at] === DOT && (length === 1 || (length === 2 && bytes[at + 1] === DOT))) return NAME_DOTS;
  return checkPlace(bytes, at, length);
}

/**
 * Like `checkName`, for the hot path, where nearly all names are ASCII: checks four bytes at a time.
 * `view` must cover the same memory as `bytes`.
 */
export function checkNameFast(bytes: Uint8Array, view: DataView, at: number, length: number): string {
  if (length < fastNameMin || length > LIMITS.nameBytesMax) return checkName(bytes, at, length);
  const last = at + length - 4;
  let unprintable = 0;
  for (let i = at; i <= last; i += 4) unprintable |= hasUnprintableByte(view.getInt32(i, true));
  // Up to three bytes are left: check the last four again, or use the slow check.
  if (length >= 4) unprintable |= hasUnprintableByte(view.getInt32(last, true));
  return unprintable === 0 && length >= 4 ? '' : checkName(bytes, at, length);
}

/** Like `checkName`, for a name that is known to be printable ASCII. */
export function checkPrintableName(bytes: Uint8Array, at: number, length: number): string {
  return length < fastNameMin || length > LIMITS.nameBytesMax ? checkName(bytes, at, length) : '';
}

/** Checks a token in its stored form: 16 bytes, or characters of the alphabet. */
export function checkToken(bytes: Uint8Array, at: number, length: number): string {
  if (length === UUID_BYTES) return '';
  if (length < LIMITS.tokenBytesMin || length > LIMITS.tokenBytesMax) return TOKEN;
  const view = viewOf(bytes);
  const last = at + length - 4;
  for (let i = at; ; i = Math.min(i + 4, last)) {
    const word = view.getInt32(i, true);
    if ((TOKEN_PAIRS[word & 0xffff] & TOKEN_PAIRS[word >>> 16]) === 0) return TOKEN;
    if (i === last) return '';
  }
}

/** Checks the new token of an adopt. */
export function checkNewToken({ bytes, tokenAt, tokenLength, ownerAt, ownerLength }: Op): string {
  const [old, next] = [
    bytes.subarray(tokenAt, tokenAt + tokenLength),
    bytes.subarray(ownerAt, ownerAt + ownerLength),
  ];
  if (Buffer.compare(old, next) === 0) return 'the new lock token must differ from the old one';
  return checkToken(bytes, ownerAt, ownerLength);
}

/** Session ids have the same format as lock tokens, and the same stored form. */
export function checkSessionId(bytes: Uint8Array, at: number, length: number): string {
  return checkToken(bytes, at, length) === '' ? '' : SESSION_ID;
}

/** Checks the reason of a forced release. */
export function checkReason(bytes: Uint8Array, at: number, length: number): string {
  const fits = length > 0 && length <= LIMITS.reasonBytesMax;
  return fits && isPlainText(bytes, at, length) ? '' : REASON;
}

export function checkIdempotencyKey(bytes: Uint8Array, at: number, length: number): string {
  const fits = length > 0 && length <= LIMITS.idempotencyKeyBytesMax;
  return fits && isPlainText(bytes, at, length) ? '' : IDEMPOTENCY_KEY;
}

/** Unquotes a quoted string (RFC 8941). Returns undefined if `text` is not a valid one. */
export function readQuotedString(text: string): string | undefined {
  if (!/^"(?:[ !#-[\]-~]|\\["\\])*"$/.test(text)) return undefined;
  return text.slice(1, -1).replaceAll(/\\(.)/g, '$1');
}

/** Whether this is a client's op on a session. The key of such an op is the session's key. */
export function isSessionKind(kind: number): boolean {
  return kind >= Kind.sessionOpen && kind <= Kind.sessionGet;
}

/** Whether ops of this kind must present the lock token of a claim. */
export function needsLockToken(kind: number): boolean {
  return kind === Kind.renew || kind === Kind.release || kind === Kind.downgrade || kind === Kind.adopt;
}

export function checkOwner(bytes: Uint8Array, at: number, length: number): string {
  return length <= LIMITS.ownerBytesMax && isPlainText(bytes, at, length) ? '' : OWNER;
}

/** Accepts the JSON text of an object, or nothing. */
export function checkMetadata(bytes: Uint8Array, at: number, length: number): string {
  if (length === 0) return '';
  if (length > LIMITS.metadataBytesMax) return METADATA;
  const text = bytes.subarray(at, at + length);
  if (!isUtf8(text)) return METADATA;
  try {
    const value: unknown = JSON.parse(decodeText(bytes, at, length));
    return typeof value === 'object' && value !== null && !Array.isArray(value) ? '' : METADATA;
  } catch {
    return METADATA;
  }
}

export function checkTtl(ttlMs: number): string {
  return ttlMs >= LIMITS.ttlMsMin && ttlMs <= LIMITS.ttlMsMax && Number.isInteger(ttlMs) ? '' : TTL_ALLOWED;
}

/**
 * Whether the bytes are UTF-8 without control characters (C0, DEL, C1). For ASCII, as in
 * nearly all names, the first loop is enough.
 */
export function isPlainText(bytes: Uint8Array, at: number, length: number): boolean {
  const end = at + length;
  let seen = 0;
  for (let i = at; i < end; i++) {
    const byte = bytes[i];
    if (byte < 0x20 || byte === 0x7f) return false;
    seen |= byte;
  }
  if (seen < 0x80) return true;
  if (!isUtf8(bytes.subarray(at, end))) return false;
  for (let i = at; i < end - 1; i++) if (bytes[i] === 0xc2 && bytes[i + 1] < 0xa0) return false;
  return true;
}

/**
 * Converts the token at `at` into its stored form, in place. A canonical UUID (lower
 * case, with hyphens) becomes its 16 bytes; any other text stays as it is. Returns the
 * length of the stored form.
 */
export function packToken(bytes: Uint8Array, at: number, length: number): number {
  return length === UUID_TEXT_BYTES && packUuid(viewOf(bytes), at) ? UUID_BYTES : length;
}

const packed = new DataView(new ArrayBuffer(UUID_BYTES));

/**
 * Overwrites a canonical UUID with its 16 bytes. Returns false, and changes nothing, for any other
 * string.
 */
export function packUuid(text: DataView, at: number): boolean {
  let next = at;
  let wrong = 0;
  for (let i = 0; i < UUID_BYTES; i += 2, next += 4) {
    if (i >= 4 && i <= 10) wrong |= text.getUint8(next++) ^ DASH;
    const word = text.getInt32(next, true);
    const digits = hexValues(word);
    wrong |= hexCharacters(digits) ^ word;
    const pairs = (digits << 4) | (digits >>> 8);
    packed.setUint16(i, (pairs & 0xff) | ((pairs >>> 8) & 0xff00), true);
  }
  if (wrong === 0) copyWords(packed, 0, UUID_BYTES, text, at);
  return wrong === 0;
}

/**
 * Converts four hex digits to their values, one per byte. Letters have bit 6 set and a low nibble of 1
 * to 6. Other characters yield an arbitrary value below 16.
 */
function hexValues(characters: number): number {
  return ((characters & 0x0f0f0f0f) + 9 * ((characters >>> 6) & 0x01010101)) & 0x0f0f0f0f;
}

/** The inverse of `hexValues`, in lower case. For values of 10 and above, 39 is added to reach 'a'. */
function hexCharacters(values: number): number {
  return values + 0x30303030 + 39 * (((values + 0x06060606) >>> 4) & 0x01010101);
}

/** Converts a token from its stored form to a string. */
export function tokenText(bytes: Uint8Array, at: number, length: number): string {
  if (length !== UUID_BYTES) return decodeText(bytes, at, length);
  for (let i = 0, to = 0; i < UUID_BYTES; i++) {
    if (i === 4 || i === 6 || i === 8 || i === 10) shortText[to++] = DASH;
    shortText[to++] = HEX_DIGITS[bytes[at + i] >> 4];
    shortText[to++] = HEX_DIGITS[bytes[at + i] & 15];
  }
  return shortText.toString('latin1', 0, UUID_TEXT_BYTES);
}

/** A string that is built with `+` is a tree of small objects, which the garbage collector copies one by one. */
const shortText = Buffer.alloc(64);
const HEX_DIGITS = Buffer.from('0123456789abcdef');

/** Without `ignoreBOM`, a name or owner would lose a leading U+FEFF. */
const decoder = new TextDecoder('utf-8', { ignoreBOM: true });

/** Decodes UTF-8. Short ASCII strings avoid the decoder, because a call to it costs more. */
export function decodeText(bytes: Uint8Array, at: number, length: number): string {
  if (length > shortText.length) return decoder.decode(bytes.subarray(at, at + length));
  for (let i = 0; i < length; i++) {
    const byte = bytes[at + i];
    if (byte >= 0x80) return decoder.decode(bytes.subarray(at, at + length));
    shortText[i] = byte;
  }
  return shortText.toString('latin1', 0, length);
}

const TOKEN_ALPHABET = Buffer.from('ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789._~-');
/** 1 for each two bytes that are both in the alphabet. */
const TOKEN_PAIRS = new Uint8Array(2 ** 16);
for (const low of TOKEN_ALPHABET) for (const high of TOKEN_ALPHABET) TOKEN_PAIRS[(high << 8) | low] = 1;
