/**
 * A fast path that reads ordinary WebSocket requests without allocating objects. A request is ordinary
 * if it is a valid acquire, renewal, release or read in printable ASCII, with no fields besides id, op,
 * name, lock token, TTL, owner, waitMs, mode, limit, sentOnce and early. Nearly all frames contain only such
 * requests. For any other frame `read` returns false, and the general parser (request.ts) handles the
 * whole frame and reports its errors.
 *
 * The frame is copied into one buffer and followed by a zero byte, which ends every loop. Each reading
 * function takes an offset, and returns the offset after what it has read, or FAILED.
 */
import { LIMITS } from '../../platform/limits.ts';
import { Kind, KindFlag, Mode, MODE_NAMES, type Op } from '../../platform/op.ts';
import { hasByte, hasUnprintableByte } from '../../platform/byte-ranges.ts';
import { checkPrintableName, checkToken, packUuid, UUID_BYTES, UUID_TEXT_BYTES } from '../field-checks.ts';

const QUOTE = 0x22;
const COMMA = 0x2c;
const BACKSLASH = 0x5c;
const OPEN_ARRAY = 0x5b;
const CLOSE_ARRAY = 0x5d;
const OPEN_OBJECT = 0x7b;
const CLOSE_OBJECT = 0x7d;
const SPACE = 0x20;
const ZERO = 0x30;

const ID_CHARACTERS_MAX = 64;
/** Numbers with more digits may be above 2^53. */
const DIGITS_MAX = 15;

/**
 * The layout of a scanned request in `words`: its kind, its numbers, and the start and end offsets of each
 * string (the start is 0 if the field is absent). A numeric id has no end offset, and is stored in
 * `ids` because it may exceed 32 bits.
 */
const KIND = 0;
const ID = 1;
const NAME = 3;
const TOKEN = 5;
const OWNER = 7;
const TTL = 9;
/** The length of the token's stored form, which overwrites the token in the buffer. */
const TOKEN_LENGTH = 10;
/** These two are stored plus 1, because 0 is a valid value. */
const WAIT = 11;
const MODE = 12;
const LIMIT = 13;
const SENT_ONCE = 14;
const EARLY = 15;
const WORDS = 16;
/** Marks a request whose id has not been read yet. */
const NO_ID = -1;

/** The kinds that can have a field. */
const ACQUIRE = 1 << Kind.acquire;
const HELD = (1 << Kind.renew) | (1 << Kind.release);
const TIMED = ACQUIRE | (1 << Kind.renew);

const FAILED = 0;
/** Words and UUIDs are read without bounds checks, so the buffer extends past the longest frame. */
const SLACK_BYTES = 64;
const bytes = Buffer.alloc(LIMITS.frameBytesMax + SLACK_BYTES);
const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);

/** A string of 4 to 12 bytes, matched as three 32-bit words that may overlap. */
class Literal {
  /** The first four bytes, which are unique among the field names. */
  readonly head: number;
  private readonly middleAt: number;
  private readonly middle: number;
  private readonly tail: number;
  private readonly length: number;

  constructor(text: string) {
    const literal = Buffer.from(text);
    this.length = literal.length;
    this.middleAt = (literal.length - 4) >> 1;
    this.head = literal.readInt32LE(0);
    this.middle = literal.readInt32LE(this.middleAt);
    this.tail = literal.readInt32LE(literal.length - 4);
  }

  /** Skips the literal and any spaces after it. */
  skip(at: number): number {
    const isHere =
      view.getInt32(at, true) === this.head &&
      view.getInt32(at + this.middleAt, true) === this.middle &&
      view.getInt32(at + this.length - 4, true) === this.tail;
    return isHere ? skipSpaces(at + this.length) : FAILED;
  }
}

/** Each field name, with the index of the word that stores its value. */
const FIELDS = Object.entries({
  id: ID,
  op: KIND,
  name: NAME,
  lockToken: TOKEN,
  ttlMs: TTL,
  owner: OWNER,
  waitMs: WAIT,
  sentOnce: SENT_ONCE,
  early: EARLY,
  mode: MODE,
  limit: LIMIT,
}).map(([name, word]) => ({ name: new Literal(`"${name}":`), word }));
const OPS: { name: Literal; value: number }[] = (['acquire', 'renew', 'release', 'get'] as const).map(
  (name) => ({ name: new Literal(`"${name}"`), value: Kind[name] }),
);
const MODES = MODE_NAMES.map((name, mode) => ({ name: new Literal(`"${name}"`), value: mode + 1 }));
const TRUE = [{ name: new Literal('true'), value: KindFlag.sentOnce.bit }];

class JsonScan {
  readonly view = view;
  isArray = false;
  count = 0;
  private hasSentOnce = false;
  private words = new Int32Array(64 * WORDS);
  /** Numeric ids, by request. */
  private ids = new Float64Array(64);

  /**
   * Reads the body of an HTTP request on a lock. Such a body has no id, op or name, and only an acquire
   * may have a token. Returns false if the body is not ordinary.
   */
  readBody(body: Uint8Array, kind: number): boolean {
    const { words } = this;
    for (let i = 0; i < WORDS; i++) words[i] = 0;
    if (body.length === 0) return true;
    this.begin(body, false);
    // Marks the disallowed fields as already read, so that they fail as duplicates.
    words[KIND] = kind;
    words[NAME] = 1;
    if (kind !== Kind.acquire) words[TOKEN] = 1;
    if (this.readObject(skipSpaces(0), 0) !== body.length) return false;
    if (kind !== Kind.acquire) words[TOKEN] = 0;
    words[NAME] = 0;
    return this.areFieldsValid(0);
  }

  /** Reads a frame. Returns false if any request is not ordinary; the scan's results are then invalid. */
  read(frame: Uint8Array, hasSentOnce = false): boolean {
    this.begin(frame, hasSentOnce);
    let at = skipSpaces(0);
    this.isArray = bytes[at] === OPEN_ARRAY;
    if (!this.isArray) return (at = this.readRequest(at)) !== FAILED && at === frame.length;
    do {
      at = this.readRequest(skipSpaces(at + 1));
      if (at === FAILED) return false;
    } while (bytes[at] === COMMA);
    return bytes[at] === CLOSE_ARRAY && skipSpaces(at + 1) === frame.length;
  }

  kind(i: number): number {
    return this.words[i * WORDS + KIND];
  }

  id(i: number): number | string {
    const at = i * WORDS + ID;
    const end = this.words[at + 1];
    if (end !== 0) return bytes.toString('latin1', this.words[at], end);
    const id = this.ids[i];
    // V8 would box a value from a Float64Array as a heap number, even a small integer.
    return id === (id | 0) ? id | 0 : id;
  }

  /** Sets the op's TTL, options and flags. */
  copyNumbers(i: number, op: Op): void {
    const { words } = this;
    const start = i * WORDS;
    op.ttlMs = words[start + TTL];
    op.waitMs = Math.max(0, words[start + WAIT] - 1);
    op.mode = Math.max(0, words[start + MODE] - 1);
    op.limit = words[start + LIMIT];
    op.flags |= words[start + SENT_ONCE];
    if (words[start + EARLY] !== 0) op.isEarly = true;
  }

  /** The length of the token's stored form in `view`. */
  tokenLength(i: number): number {
    return this.words[i * WORDS + TOKEN_LENGTH];
  }

  /** The start offset of a string field, or 0 if it is absent. `to` returns the end offset. */
  from(i: number, field: typeof NAME | typeof TOKEN | typeof OWNER): number {
    return this.words[i * WORDS + field];
  }

  to(i: number, field: typeof NAME | typeof TOKEN | typeof OWNER): number {
    return this.words[i * WORDS + field + 1];
  }

  private begin(frame: Uint8Array, hasSentOnce: boolean): void {
    this.hasSentOnce = hasSentOnce;
    bytes.set(frame);
    bytes[frame.length] = 0;
    this.count = 0;
  }

  private readRequest(at: number): number {
    const start = this.count * WORDS;
    if (start + WORDS > this.words.length) this.grow();
    const { words } = this;
    for (let i = start; i < start + WORDS; i++) words[i] = 0;
    words[start + ID] = NO_ID;
    const end = this.readObject(at, start);
    this.count++;
    return end !== FAILED && this.isValid(start) ? end : FAILED;
  }

  private grow(): void {
    const { words, ids } = this;
    this.words = new Int32Array(2 * words.length);
    this.words.set(words);
    this.ids = new Float64Array(2 * ids.length);
    this.ids.set(ids);
  }

  /** Also skips the spaces after the object. */
  private readObject(from: number, start: number): number {
    if (bytes[from] !== OPEN_OBJECT) return FAILED;
    let at = from;
    do {
      at = this.readField(skipSpaces(at + 1), start);
      if (at === FAILED) return FAILED;
      at = skipSpaces(at);
    } while (bytes[at] === COMMA);
    return bytes[at] === CLOSE_OBJECT ? skipSpaces(at + 1) : FAILED;
  }

  private readField(from: number, start: number): number {
    const head = view.getInt32(from, true);
    let i = 0;
    while (FIELDS[i].name.head !== head) if (++i === FIELDS.length) return FAILED;
    const { name, word } = FIELDS[i];
    const at = name.skip(from);
    const isDuplicate = this.words[start + word] !== (word === ID ? NO_ID : 0);
    if (at === FAILED || isDuplicate) return FAILED;
    switch (word) {
      case ID:
        return this.readId(at, start + ID);
      case KIND:
        return this.readOneOf(OPS, at, start + KIND);
      case MODE:
        return this.readOneOf(MODES, at, start + MODE);
      case SENT_ONCE:
      case EARLY:
        return this.hasSentOnce ? this.readOneOf(TRUE, at, start + word) : FAILED;
      case WAIT:
        return this.readInteger(at, start + WAIT, 0, LIMITS.waitMsMax, 1);
      case LIMIT:
        return this.readInteger(at, start + LIMIT, 1, LIMITS.holdersMax);
      case TTL:
        return this.readInteger(at, start + TTL, LIMITS.ttlMsMin, LIMITS.ttlMsMax);
      case TOKEN:
        return this.readToken(at, start);
      default:
        return this.readString(at, start + word);
    }
  }

  private readString(at: number, word: number): number {
    if (bytes[at] !== QUOTE) return FAILED;
    const end = plainEnd(at + 1);
    this.words[word] = at + 1;
    this.words[word + 1] = end;
    return bytes[end] === QUOTE ? end + 1 : FAILED;
  }

  private readToken(at: number, start: number): number {
    const { words } = this;
    const uuidEnd = at + 1 + UUID_TEXT_BYTES;
    if (bytes[at] === QUOTE && bytes[uuidEnd] === QUOTE && packUuid(view, at + 1)) {
      words[start + TOKEN] = at + 1;
      words[start + TOKEN + 1] = uuidEnd;
      words[start + TOKEN_LENGTH] = UUID_BYTES;
      return uuidEnd + 1;
    }
    const next = this.readString(at, start + TOKEN);
    const length = next - at - 2;
    words[start + TOKEN_LENGTH] = length;
    // A string of 16 characters is not a valid token, but would be mistaken for a packed UUID.
    return next !== FAILED && length !== UUID_BYTES && checkToken(bytes, at + 1, length) === ''
      ? next
      : FAILED;
  }

  private readInteger(at: number, word: number, min: number, max: number, plus = 0): number {
    const end = readNumber(at);
    this.words[word] = lastNumber[0] + plus;
    return lastNumber[0] >= min && lastNumber[0] <= max ? end : FAILED;
  }

  private readId(at: number, word: number): number {
    if (bytes[at] === QUOTE) {
      const next = this.readString(at, word);
      const length = next - at - 2;
      return length > 0 && length <= ID_CHARACTERS_MAX ? next : FAILED;
    }
    const end = readNumber(at);
    this.words[word] = 0;
    this.ids[this.count] = lastNumber[0];
    return end;
  }

  private readOneOf(choices: typeof OPS, at: number, word: number): number {
    for (let i = 0; i < choices.length; i++) {
      const next = choices[i].name.skip(at);
      if (next === FAILED) continue;
      this.words[word] = choices[i].value;
      return next;
    }
    return FAILED;
  }

  /** Whether the request has all required fields and only allowed ones, with valid values. */
  private isValid(start: number): boolean {
    const { words } = this;
    const kind = words[start + KIND];
    if (kind === 0 || words[start + ID] === NO_ID || !this.areFieldsValid(start)) return false;
    if (words[start + TOKEN] === 0 && (HELD & (1 << kind)) !== 0) return false;
    const name = words[start + NAME];
    return name !== 0 && checkPrintableName(bytes, name, words[start + NAME + 1] - name) === '';
  }

  /** Whether the op accepts the fields that are present. Does not validate the name. */
  private areFieldsValid(start: number): boolean {
    const { words } = this;
    const kind = 1 << words[start + KIND];
    if (words[start + TTL] !== 0 && (kind & TIMED) === 0) return false;
    if ((words[start + OWNER] | words[start + WAIT] | words[start + MODE]) !== 0 && kind !== ACQUIRE)
      return false;
    if ((words[start + MODE] === Mode.semaphore + 1) !== (words[start + LIMIT] !== 0)) return false;
    if ((words[start + SENT_ONCE] | words[start + EARLY]) !== 0 && words[start + KIND] !== Kind.release)
      return false;
    if (words[start + OWNER + 1] - words[start + OWNER] > LIMITS.ownerBytesMax) return false;
    return words[start + TOKEN] === 0 || (kind & (ACQUIRE | HELD)) !== 0;
  }
}

/** Holds the most recently scanned frame or body. All connections share it. */
export const scan = new JsonScan();
export type { JsonScan };
export const ScannedText = { name: NAME, token: TOKEN, owner: OWNER } as const;

function skipSpaces(from: number): number {
  let at = from;
  while (bytes[at] === SPACE) at++;
  return at;
}

/** Returns the offset of the first byte that is not printable ASCII, or is a quote or a backslash. */
function plainEnd(from: number): number {
  for (let at = from; ; at += 4) {
    const word = view.getInt32(at, true);
    const others = hasUnprintableByte(word) | hasByte(word, QUOTE) | hasByte(word, BACKSLASH);
    // Only the lowest set bit is reliable; it marks the first such byte.
    if (others !== 0) return at + ((31 - Math.clz32(others & -others)) >> 3);
  }
}

const lastNumber = new Float64Array(1);

/** Reads a non-negative integer of at most DIGITS_MAX digits into `lastNumber`. */
function readNumber(from: number): number {
  let at = from;
  let value = 0;
  for (let digit = bytes[at] - ZERO; digit >= 0 && digit <= 9; digit = bytes[++at] - ZERO)
    value = 10 * value + digit;
  lastNumber[0] = value;
  const digits = at - from;
  return digits === 0 || digits > DIGITS_MAX || (digits > 1 && bytes[from] === ZERO) ? FAILED : at;
}
