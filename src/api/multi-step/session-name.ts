/**
 * The keys of a session in ops. Its home is the slot that the home key hashes to. Every
 * slot with locks of the session has a stub, under the stub key.
 *
 *   home key := [namespace 00] SESSION_KEY id
 *   stub key := [namespace 00] STUB_KEY id
 */
import { type Op, SESSION_KEY, STUB_KEY } from '../../platform/op.ts';

/** Holds both keys and the principal, one after another. */
export class SessionName {
  /** Identifies the session: namespace, id and principal in one string. */
  readonly text: string;
  readonly idLength: number;
  private readonly bytes: Buffer;
  private readonly namespaceLength: number;
  private readonly keyLength: number;

  private constructor(prefix: Uint8Array, id: Uint8Array, principal: Uint8Array) {
    const kinds = [Uint8Array.of(SESSION_KEY), Uint8Array.of(STUB_KEY)];
    this.bytes = Buffer.concat([prefix, kinds[0], id, prefix, kinds[1], id, principal]);
    this.namespaceLength = prefix.length;
    this.idLength = id.length;
    this.keyLength = prefix.length + 1 + id.length;
    this.text = `${this.bytes.toString('latin1', 0, this.keyLength)}\0${Buffer.from(principal).toString('latin1')}`;
  }

  /** The session of an op whose key is a session key. */
  static ofKey(op: Op): SessionName {
    const { bytes, keyAt, keyLength, namespaceLength } = op;
    const idAt = keyAt + namespaceLength + 1;
    return new SessionName(
      bytes.subarray(keyAt, keyAt + namespaceLength),
      bytes.subarray(idAt, keyAt + keyLength),
      principalOf(op),
    );
  }

  /** The session that an acquire names. */
  static ofClaim(op: Op): SessionName {
    const { bytes, keyAt, namespaceLength, sessionAt, sessionLength } = op;
    return new SessionName(
      bytes.subarray(keyAt, keyAt + namespaceLength),
      bytes.subarray(sessionAt, sessionAt + sessionLength),
      principalOf(op),
    );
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
