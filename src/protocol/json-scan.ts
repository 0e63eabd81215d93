/**
 * Reads the ordinary requests of a WebSocket without making objects of them: acquires,
 * renewals, releases and reads that have only an id, a name, a lock token, a TTL and an
 * owner, all valid and written in printable ASCII. Nearly all frames consist of these.
 * For any other frame `read` returns false, and the general parser (json-request.ts)
 * takes the whole frame, and finds its faults.
 */
import { LIMITS } from '../limits.ts';
import { Kind } from '../op.ts';
import { equalBytes, equalWords, unprintableBytes } from '../words.ts';
import { checkNameFast, checkTtl, checkToken, isUuid, UUID_BYTES } from './field-checks.ts';
import { JSON_OPS } from './json-fields.ts';

const QUOTE = 0x22;
const COMMA = 0x2c;
const COLON = 0x3a;
const BACKSLASH = 0x5c;
const OPEN_ARRAY = 0x5b;
const CLOSE_ARRAY = 0x5d;
const OPEN_OBJECT = 0x7b;
const CLOSE_OBJECT = 0x7d;
const SPACE = 0x20;
const DELETE = 0x7f;
const ZERO = 0x30;
const END = -1;

const ID_CHARACTERS_MAX = 64;
/** Numbers with more digits may be above 2^53. */
const DIGITS_MAX = 15;

/**
 * What is kept of a request, as integers: its kind, its TTL, and where the texts of its
 * fields begin (0: it doesn't have the field) and end. A numeric id has no end, and is
 * kept apart, because it may be larger.
 */
const KIND = 0;
const ID = 1;
const NAME = 3;
const TOKEN = 5;
const OWNER = 7;
const TTL = 9;
const WORDS = 10;
/** There is no id yet. */
const NO_ID = -1;

/** The kinds that can have a field. */
const ACQUIRE = 1 << Kind.acquire;
const HELD = (1 << Kind.renew) | (1 << Kind.release);
const TIMED = ACQUIRE | (1 << Kind.renew);

/** A text with its quotes, as it stands in a frame. */
class Literal {
  readonly view: DataView;
  readonly length: number;
  /** Its first four bytes, which no other name of a field begins with. */
  readonly head: number;

  constructor(text: string) {
    const bytes = new TextEncoder().encode(`"${text}"`);
    this.view = new DataView(bytes.buffer);
    this.length = bytes.length;
    this.head = this.view.getInt32(0, true);
  }
}

const Field = {
  id: new Literal('id'),
  op: new Literal('op'),
  name: new Literal('name'),
  ttlMs: new Literal('ttlMs'),
  owner: new Literal('owner'),
  lockToken: new Literal('lockToken'),
} as const;
const OPS = [...JSON_OPS]
  .filter(([, kind]) => kind !== Kind.verify)
  .map(([name, kind]) => ({ name: new Literal(name), kind }));

export class JsonScan {
  bytes: Uint8Array = new Uint8Array(0);
  view: DataView = new DataView(this.bytes.buffer);
  /** The frame as text. */
  text = '';
  isArray = false;
  count = 0;
  private words = new Int32Array(64 * WORDS);
  /** Numeric ids, by request. */
  private ids = new Float64Array(64);
  private at = 0;
  private end = 0;

  /**
   * Reads the body of an HTTP request on a lock, in which the op has no id and no name, and
   * only an acquire has a token. Returns false as `read` does.
   */
  readBody(body: Buffer, kind: number): boolean {
    const { words } = this;
    this.begin(body);
    this.count = 1;
    words.fill(0, 0, WORDS);
    this.text = '';
    if (body.length === 0) return true;
    // A field whose place is taken is not ordinary.
    words[KIND] = kind;
    words[NAME] = 1;
    if (kind !== Kind.acquire) words[TOKEN] = 1;
    if (!this.take(OPEN_OBJECT)) return false;
    do {
      if (!this.readField(0)) return false;
    } while (this.take(COMMA));
    if (!this.take(CLOSE_OBJECT) || !this.isAtEnd()) return false;
    if (kind !== Kind.acquire) words[TOKEN] = 0;
    words[NAME] = 0;
    if (!this.areFieldsValid(0)) return false;
    this.text = body.toString('latin1');
    return true;
  }

  /** Reads a frame. Returns false if a request in it is not ordinary; then nothing else here is valid. */
  read(frame: Buffer): boolean {
    this.begin(frame);
    this.isArray = this.next() === OPEN_ARRAY;
    if (this.isArray) this.at++;
    do {
      if (!this.readRequest()) return false;
    } while (this.isArray && this.take(COMMA));
    if (this.isArray && !this.take(CLOSE_ARRAY)) return false;
    if (!this.isAtEnd()) return false;
    this.text = frame.toString('latin1');
    return true;
  }

  kind(i: number): number {
    return this.words[i * WORDS + KIND];
  }

  id(i: number): number | string {
    const at = i * WORDS + ID;
    const end = this.words[at + 1];
    if (end !== 0) return this.text.slice(this.words[at], end);
    const id = this.ids[i];
    // V8 would keep what comes from this array as an object, even a small integer.
    return id === (id | 0) ? id | 0 : id;
  }

  ttlMs(i: number): number {
    return this.words[i * WORDS + TTL];
  }

  /** Where the text of a field begins, and where it ends; 0: the request doesn't have it. */
  from(i: number, field: typeof NAME | typeof TOKEN | typeof OWNER): number {
    return this.words[i * WORDS + field];
  }

  to(i: number, field: typeof NAME | typeof TOKEN | typeof OWNER): number {
    return this.words[i * WORDS + field + 1];
  }

  private begin(bytes: Buffer): void {
    this.bytes = bytes;
    this.view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
    this.end = bytes.length;
    this.at = 0;
    this.count = 0;
  }

  private isAtEnd(): boolean {
    return this.next() === END;
  }

  private readRequest(): boolean {
    const start = this.count * WORDS;
    if (start + WORDS > this.words.length) this.grow();
    const { words } = this;
    for (let i = start; i < start + WORDS; i++) words[i] = 0;
    words[start + ID] = NO_ID;
    if (!this.take(OPEN_OBJECT)) return false;
    do {
      if (!this.readField(start)) return false;
    } while (this.take(COMMA));
    this.count++;
    return this.take(CLOSE_OBJECT) && this.isValid(start);
  }

  private grow(): void {
    const { words, ids } = this;
    this.words = new Int32Array(2 * words.length);
    this.words.set(words);
    this.ids = new Float64Array(2 * ids.length);
    this.ids.set(ids);
  }

  private readField(start: number): boolean {
    const { words } = this;
    if (this.next() !== QUOTE || this.at + 4 > this.end) return false;
    switch (this.view.getInt32(this.at, true)) {
      case Field.id.head:
        return this.takeField(Field.id) && words[start + ID] === NO_ID && this.readId(start);
      case Field.op.head:
        return this.takeField(Field.op) && words[start + KIND] === 0 && this.readOp(start + KIND);
      case Field.name.head:
        return this.takeField(Field.name) && this.readText(start + NAME);
      case Field.lockToken.head:
        return this.takeField(Field.lockToken) && this.readText(start + TOKEN);
      case Field.ttlMs.head:
        return this.takeField(Field.ttlMs) && words[start + TTL] === 0 && this.readTtl(start + TTL);
      case Field.owner.head:
        return this.takeField(Field.owner) && this.readText(start + OWNER);
      default:
        return false;
    }
  }

  private readText(word: number): boolean {
    if (this.words[word] !== 0 || this.next() !== QUOTE) return false;
    this.words[word] = this.at + 1;
    return (this.words[word + 1] = this.skipText()) !== 0;
  }

  private readTtl(word: number): boolean {
    const ttlMs = this.readNumber();
    if (checkTtl(ttlMs) !== '') return false;
    this.words[word] = ttlMs;
    return true;
  }

  private readId(start: number): boolean {
    const word = start + ID;
    this.words[word] = 0;
    if (this.next() !== QUOTE) return (this.ids[this.count] = this.readNumber()) >= 0;
    if (!this.readText(word)) return false;
    const length = this.words[word + 1] - this.words[word];
    return length > 0 && length <= ID_CHARACTERS_MAX;
  }

  private readOp(word: number): boolean {
    this.next();
    for (const { name, kind } of OPS) {
      if (!this.takeLiteral(name)) continue;
      this.words[word] = kind;
      return true;
    }
    return false;
  }

  /** Whether the fields are those that the op must or can have, with valid values. */
  private isValid(start: number): boolean {
    const { words, bytes } = this;
    const kind = words[start + KIND];
    if (kind === 0 || words[start + ID] === NO_ID || !this.areFieldsValid(start)) return false;
    if (words[start + TOKEN] === 0 && (HELD & (1 << kind)) !== 0) return false;
    const name = words[start + NAME];
    return name !== 0 && checkNameFast(bytes, this.view, name, words[start + NAME + 1] - name) === '';
  }

  /** Whether the op can have the fields that are there, with these values. Does not look into the name. */
  private areFieldsValid(start: number): boolean {
    const { words, bytes } = this;
    const kind = 1 << words[start + KIND];
    if (words[start + TTL] !== 0 && (kind & TIMED) === 0) return false;
    if (words[start + OWNER] !== 0 && (kind & ACQUIRE) === 0) return false;
    if (words[start + OWNER + 1] - words[start + OWNER] > LIMITS.ownerBytesMax) return false;
    const token = words[start + TOKEN];
    if (token === 0) return true;
    const tokenLength = words[start + TOKEN + 1] - token;
    // A text of 16 characters is not a token, but its stored form would look like one.
    if ((kind & (ACQUIRE | HELD)) === 0 || tokenLength === UUID_BYTES) return false;
    return isUuid(this.view, token, tokenLength) || checkToken(bytes, token, tokenLength) === '';
  }

  // ---- tokens of JSON

  /** The next byte that is not a space, or END. */
  private next(): number {
    const { bytes, end } = this;
    for (; this.at < end; this.at++) if (bytes[this.at] !== SPACE) return bytes[this.at];
    return END;
  }

  private take(byte: number): boolean {
    if (this.next() !== byte) return false;
    this.at++;
    return true;
  }

  private takeLiteral({ view, length }: Literal): boolean {
    if (this.at + length > this.end || !equalWords(this.view, this.at, view, 0, length)) return false;
    this.at += length;
    return true;
  }

  private takeField(name: Literal): boolean {
    return this.takeLiteral(name) && this.take(COLON);
  }

  /** Skips the text that begins here. Returns where it ends, 0: it is not plain. */
  private skipText(): number {
    const { bytes, view, end } = this;
    let i = this.at + 1;
    while (i + 4 <= end && isPlainWord(view.getInt32(i, true))) i += 4;
    for (; i < end; i++) {
      const byte = bytes[i];
      if (byte === QUOTE) {
        this.at = i + 1;
        return i;
      }
      if (byte < SPACE || byte >= DELETE || byte === BACKSLASH) return 0;
    }
    return 0;
  }

  /** Returns -1 if this is not a whole number of some digits. */
  private readNumber(): number {
    const { bytes, end } = this;
    this.next();
    const from = this.at;
    let at = from;
    let value = 0;
    for (; at < end; at++) {
      const digit = bytes[at] - ZERO;
      if (digit < 0 || digit > 9) break;
      value = 10 * value + digit;
    }
    this.at = at;
    const digits = at - from;
    return digits === 0 || digits > DIGITS_MAX || (digits > 1 && bytes[from] === ZERO) ? -1 : value;
  }
}

/** Whether all four bytes are printable ASCII, and none is a quote or a backslash. */
function isPlainWord(word: number): boolean {
  return (unprintableBytes(word) | equalBytes(word, QUOTE) | equalBytes(word, BACKSLASH)) === 0;
}

export const ScannedText = { name: NAME, token: TOKEN, owner: OWNER } as const;
