/**
 * Keeps the parts of a JSON socket's request that its response needs, and writes the frequent
 * responses: a successful acquire, renewal or release. Name and token are kept as the bytes that the
 * response will contain, usually in a copy of the frame, so no string is allocated or encoded.
 */
import { LIMITS } from '../../platform/limits.ts';
import { Kind, MODE_NAMES } from '../../platform/op.ts';
import { Phrase, TextWriter, UTF8_BYTES_MAX } from '../../platform/text-writer.ts';
import type { OpResponse } from '../binary/response.ts';
import { tokenText } from '../field-checks.ts';
import type { JsonRequest, OpBuilder } from './request.ts';
import { type JsonScan, ScannedText } from './scan.ts';

/** JSON needs at most six bytes per byte of a name or owner, and under 1,024 bytes for everything else. */
export const FREQUENT_BYTES_MAX = 6 * (LIMITS.nameBytesMax + LIMITS.ownerBytesMax) + 1_024;

/** A buffer is garbage-collected once all of its requests have their responses. */
const kept = new TextWriter(64 * 1024);

const ID = new Phrase('{"id":');
const RELEASED = new Phrase('{"event":"released","id":');
const STATUS = new Phrase(',"status":');
const NAME = new Phrase(',"name":');
const LOCK_TOKEN = new Phrase(',"lockToken":"');
const FENCING_TOKEN = new Phrase('","fencingToken":');
const MODES = MODE_NAMES.map((name) => new Phrase(`,"mode":"${name}"`));
const LIMIT = new Phrase(',"limit":');
const PERMITS = new Phrase(',"permits":');
const OWNER = new Phrase(',"owner":');
const TTL = new Phrase(',"ttlMs":');
const EXPIRES = new Phrase(',"expiresInMs":');
const WAITED = new Phrase(',"waitedMs":');

/** Copies a scanned frame, for `keepScanned`. Returns the offset of the copy. */
export function keepFrame(frame: Uint8Array, requests: number): number {
  // Reserves space for generated tokens too, so that a request's strings are all in one buffer.
  kept.ensureCapacity(frame.length + requests * LIMITS.tokenBytesMax);
  const { at } = kept;
  kept.bytes.set(frame, at);
  kept.at += frame.length;
  return at;
}

export class KeptRequest implements JsonRequest {
  readonly clientId: number | string;
  /** Whether its frame was an array. */
  readonly inArray: boolean;
  readonly receivedAt: number;
  /** `id` and `next` are managed by the socket's table of open requests. */
  id = 0;
  next: KeptRequest | undefined = undefined;
  kind = 0;
  madeToken = false;
  sessionId = '';
  private view = kept.view;
  /** The name includes its quotes. */
  private nameAt = 0;
  private nameLength = 0;
  private tokenAt = 0;
  private tokenLength = 0;

  constructor(clientId: number | string, inArray: boolean, receivedAt: number) {
    this.clientId = clientId;
    this.inArray = inArray;
    this.receivedAt = receivedAt;
  }

  get quotedName(): string {
    return Buffer.from(this.view.buffer, this.nameAt, this.nameLength).toString();
  }

  get lockToken(): string {
    return Buffer.from(this.view.buffer, this.tokenAt, this.tokenLength).toString();
  }

  /** For a request that may last long, and must not keep the buffer of its frame alive. */
  copy(): JsonRequest {
    const { kind, quotedName, lockToken, madeToken, sessionId } = this;
    return { kind, quotedName, lockToken, madeToken, sessionId };
  }

  /** Keeps a request that the general parser read. */
  keep({ kind, madeToken, sessionId, quotedName, lockToken }: JsonRequest): void {
    kept.ensureCapacity(UTF8_BYTES_MAX * quotedName.length + lockToken.length);
    this.kind = kind;
    this.madeToken = madeToken;
    this.sessionId = sessionId;
    this.view = kept.view;
    this.nameAt = kept.at;
    kept.text(quotedName);
    this.nameLength = kept.at - this.nameAt;
    this.keepToken(lockToken);
  }

  /** Keeps the `i`th request of the frame that was kept last, which `builder` has just built. */
  keepScanned(scan: JsonScan, i: number, frameAt: number, builder: OpBuilder): void {
    const { name, token } = ScannedText;
    this.kind = builder.op.kind;
    this.madeToken = builder.madeToken;
    this.view = kept.view;
    this.nameAt = frameAt + scan.from(i, name) - 1;
    this.nameLength = scan.to(i, name) - scan.from(i, name) + 2;
    this.tokenAt = frameAt + scan.from(i, token);
    this.tokenLength = scan.to(i, token) - scan.from(i, token);
    if (builder.madeToken) this.keepToken(builder.lockToken);
  }

  isFrequent({ code }: OpResponse): boolean {
    const { kind } = this;
    return code === 0 && (kind === Kind.acquire || kind === Kind.renew || kind === Kind.release);
  }

  /** Writes the whole message, with the members that `renderOutcome` has. */
  writeFrequent(out: TextWriter, response: OpResponse): void {
    out.phrase(ID);
    this.writeId(out);
    out.phrase(STATUS);
    out.number(response.status);
    if (this.kind !== Kind.release) {
      out.phrase(NAME);
      out.copy(this.view, this.nameAt, this.nameLength);
      out.phrase(LOCK_TOKEN);
      out.copy(this.view, this.tokenAt, this.tokenLength);
      writeClaim(out, response);
    }
    out.character('}');
  }

  /** Writes the interim response to an early release. */
  writeReleased(out: TextWriter): void {
    out.phrase(RELEASED);
    this.writeId(out);
    out.character('}');
  }

  /** Writes its final response. */
  writeConfirmed(out: TextWriter): void {
    out.phrase(ID);
    this.writeId(out);
    out.phrase(STATUS);
    out.number(204);
    out.character('}');
  }

  private writeId(out: TextWriter): void {
    const { clientId: id } = this;
    if (typeof id === 'number') out.number(id);
    else out.text(JSON.stringify(id));
  }

  private keepToken(lockToken: string): void {
    this.tokenAt = kept.at;
    this.tokenLength = lockToken.length;
    kept.ascii(lockToken);
  }
}

const FIRST_NAME = new Phrase('{"name":');
const claimBody = new TextWriter(FREQUENT_BYTES_MAX);

/** Encodes the HTTP body of a successful acquire or renewal. The bytes are valid until the next call. */
export function encodeClaim({ quotedName, lockToken }: JsonRequest, response: OpResponse): Uint8Array {
  claimBody.at = 0;
  claimBody.phrase(FIRST_NAME);
  claimBody.text(quotedName);
  claimBody.phrase(LOCK_TOKEN);
  claimBody.ascii(lockToken);
  writeClaim(claimBody, response);
  claimBody.character('}');
  return claimBody.part(0);
}

function writeClaim(out: TextWriter, response: OpResponse): void {
  out.phrase(FENCING_TOKEN);
  out.number(response.fencingToken);
  out.phrase(MODES[response.mode]);
  if (response.limit !== 0) {
    out.phrase(LIMIT);
    out.number(response.limit);
  }
  if (response.permits !== 1) {
    out.phrase(PERMITS);
    out.number(response.permits);
  }
  if (response.ownerLength !== 0) {
    out.phrase(OWNER);
    out.quoted(response.ownerBytes, response.ownerAt, response.ownerLength);
  }
  if (response.sessionLength !== 0)
    out.ascii(
      `,"sessionId":"${tokenText(response.sessionBytes, response.sessionAt, response.sessionLength)}"`,
    );
  out.phrase(TTL);
  out.number(response.ttlMs);
  out.phrase(EXPIRES);
  out.number(response.expiresInMs);
  out.phrase(WAITED);
  out.number(response.waitedMs);
}
