/**
 * The keys of a session in ops. Its home is the slot that the home key hashes to. Every
 * slot with locks of the session has a stub, under the stub key.
 *
 *   home key := [namespace 00] SESSION_KEY id
 *   stub key := [namespace 00] STUB_KEY id
 */
import { type Op, SESSION_KEY, STUB_KEY } from '../../platform/op.ts';
import { copyBytes } from '../../protocol/bytes.ts';

/** Holds both keys and the principal, one after another. */
export class SessionName {
  /** Identifies the session: namespace, id and principal in one string. */
  readonly text: string;
  readonly idLength: number;
  private readonly bytes: Buffer;
  private readonly namespaceLength: number;
  private readonly keyLength: number;

  /** The session's id is op.bytes[idAt, +idLength). Runs for every acquire in a session. */
  private constructor(op: Op, idAt: number, idLength: number) {
    const { bytes: from, keyAt, namespaceLength, principalAt, principalLength } = op;
    const keyLength = namespaceLength + 1 + idLength;
    const bytes = Buffer.allocUnsafe(2 * keyLength + principalLength);
    copyBytes(from, keyAt, namespaceLength, bytes, 0);
    copyBytes(from, idAt, idLength, bytes, namespaceLength + 1);
    copyBytes(bytes, 0, keyLength, bytes, keyLength);
    bytes[namespaceLength] = SESSION_KEY;
    bytes[keyLength + namespaceLength] = STUB_KEY;
    copyBytes(from, principalAt, principalLength, bytes, 2 * keyLength);
    this.bytes = bytes;
    this.namespaceLength = namespaceLength;
    this.idLength = idLength;
    this.keyLength = keyLength;
    this.text = `${idLength} ${bytes.toString('latin1', keyLength)}`;
  }

  /** The session of an op whose key is a session key. */
  static ofKey(op: Op): SessionName {
    const before = op.namespaceLength + 1;
    return new SessionName(op, op.keyAt + before, op.keyLength - before);
  }

  /** The session that an acquire names. */
  static ofClaim(op: Op): SessionName {
    return new SessionName(op, op.sessionAt, op.sessionLength);
  }

  /**
   * Fills `op` with an op for the home of the session. `slot`: the slot that a sessionJoin
   * or sessionActivate is about.
   */
  atHome(op: Op, kind: number, receivedAt: number, slot = 0): void {
    this.fill(op, kind, receivedAt);
    op.keyAt = 0;
    op.fencingToken = slot;
  }

  /** Fills `op` with an op for the stub in some slot. */
  atStub(op: Op, kind: number, receivedAt: number): void {
    this.fill(op, kind, receivedAt);
    op.keyAt = this.keyLength;
  }

  private fill(op: Op, kind: number, receivedAt: number): void {
    const { bytes, keyLength } = this;
    clearOp(op, kind, receivedAt);
    op.bytes = bytes;
    op.keyLength = keyLength;
    op.namespaceLength = this.namespaceLength;
    op.principalAt = 2 * keyLength;
    op.principalLength = bytes.length - 2 * keyLength;
  }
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
