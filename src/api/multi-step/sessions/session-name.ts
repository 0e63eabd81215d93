/**
 * The keys of a session in ops. Its home is the slot that the home key hashes to. Every
 * slot with locks of the session has a stub, under the stub key.
 *
 *   home key := [namespace 00] SESSION_KEY id
 *   stub key := [namespace 00] STUB_KEY id
 */
import { copyWords, viewOf } from '../../../platform/byte-ranges.ts';
import { LIMITS } from '../../../platform/limits.ts';
import { type Op, SESSION_KEY, STUB_KEY } from '../../../platform/op.ts';
import { tableHash } from '../../../platform/tables/table-hash.ts';

/** text := idLength:u8 key principal */
const KEY_AT = 1;
/** The text of the name that was created or filled last. */
const scratch = Buffer.alloc(
  KEY_AT + LIMITS.namespaceBytesMax + 2 + LIMITS.tokenBytesMax + LIMITS.principalBytesMax,
);
const scratchView = viewOf(scratch);
/** Recent names by the hash of their id. Creating one costs as much as the rest of an acquire in the front. */
const recent = new Array<SessionName | undefined>(4_096).fill(undefined);

/** An op that a name has filled is valid until any name is used again. */
export class SessionName {
  private static loaded: SessionName | undefined;
  /** Identifies the session: namespace, id and principal in one string. */
  readonly text: string;
  private readonly namespaceLength: number;
  private readonly principalAt: number;

  private constructor(op: Op, idAt: number, idLength: number) {
    const view = viewOf(op.bytes);
    const markAt = copyWords(view, op.keyAt, op.namespaceLength, scratchView, KEY_AT);
    scratch[0] = idLength;
    scratch[markAt] = SESSION_KEY;
    this.namespaceLength = op.namespaceLength;
    this.principalAt = copyWords(view, idAt, idLength, scratchView, markAt + 1);
    const end = copyWords(view, op.principalAt, op.principalLength, scratchView, this.principalAt);
    this.text = scratch.toString('latin1', 0, end);
    SessionName.loaded = this;
  }

  /** The session's id is op.bytes[idAt, +idLength). Runs for every acquire in a session. */
  private static of(op: Op, idAt: number, idLength: number): SessionName {
    const cell = tableHash(viewOf(op.bytes), idAt, idLength) & (recent.length - 1);
    const name = recent[cell];
    return name?.isOf(op, idAt, idLength) ? name : (recent[cell] = new SessionName(op, idAt, idLength));
  }

  /** The session of an op whose key is a session key. */
  static ofKey(op: Op): SessionName {
    const before = op.namespaceLength + 1;
    return SessionName.of(op, op.keyAt + before, op.keyLength - before);
  }

  /** The session that an acquire names. */
  static ofClaim(op: Op): SessionName {
    return SessionName.of(op, op.sessionAt, op.sessionLength);
  }

  /**
   * Fills `op` with an op for the home of the session. `slot`: the slot that a sessionJoin
   * or sessionActivate is about.
   */
  atHome(op: Op, kind: number, receivedAt: number, slot?: number): void {
    this.fill(op, kind, receivedAt, SESSION_KEY);
    if (slot !== undefined) op.joinedSlot = slot;
  }

  /** Fills `op` with an op for the stub in some slot. */
  atStub(op: Op, kind: number, receivedAt: number): void {
    this.fill(op, kind, receivedAt, STUB_KEY);
  }

  private isOf(
    { bytes, keyAt, namespaceLength, principalAt, principalLength }: Op,
    idAt: number,
    idLength: number,
  ): boolean {
    const { text } = this;
    return (
      this.namespaceLength === namespaceLength &&
      text.charCodeAt(0) === idLength &&
      text.length === this.principalAt + principalLength &&
      contains(text, this.principalAt - idLength, bytes, idAt, idLength) &&
      contains(text, KEY_AT, bytes, keyAt, namespaceLength) &&
      contains(text, this.principalAt, bytes, principalAt, principalLength)
    );
  }

  private fill(op: Op, kind: number, receivedAt: number, mark: number): void {
    const { text, namespaceLength, principalAt } = this;
    if (SessionName.loaded !== this) scratch.write(text, 'latin1');
    SessionName.loaded = this;
    scratch[KEY_AT + namespaceLength] = mark;
    clearOp(op, kind, receivedAt);
    op.setBytes(scratch);
    op.keyAt = KEY_AT;
    op.keyLength = principalAt - KEY_AT;
    op.namespaceLength = namespaceLength;
    op.principalAt = principalAt;
    op.principalLength = text.length - principalAt;
  }
}

function contains(text: string, textAt: number, bytes: Uint8Array, at: number, length: number): boolean {
  for (let i = 0; i < length; i++) if (text.charCodeAt(textAt + i) !== bytes[at + i]) return false;
  return true;
}

export function principalOf({ bytes, principalAt, principalLength }: Op): Uint8Array {
  return bytes.subarray(principalAt, principalAt + principalLength);
}

/** Resets `op`, clearing its strings, flags and optional fields. */
export function clearOp(op: Op, kind: number, receivedAt: number): void {
  op.clear();
  op.kind = kind;
  op.receivedAt = receivedAt;
}
