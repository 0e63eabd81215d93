/**
 * What a slot stores about locks that sessions have lost, for their keep-alives (docs/internals/sessions.md). The
 * machine and the replay make the same calls.
 */

/** 2 KiB in a checkpoint. A loss goes unnoticed only if every slot in which it happened has this many later ones. */
export const EXPIRED_SESSIONS_MAX = 256;
/** Per stub. Beyond it, `MANY_FORCED` replaces the fencing tokens. */
export const FORCED_PER_STUB_MAX = 64;
/** In place of fencing tokens: any lock of the session may have been forced out. */
export const MANY_FORCED = 0;

interface Forced {
  readonly fencingTokens: readonly number[];
  /** Monotonic ms. In memory only. */
  readonly reportedUntil: number;
}

/**
 * A bit for each session that has expired in any slot of this thread. Without it, each wide session would search all
 * arriving slots after a takeover. A million such sessions set 6 % of the bits.
 */
const EXPIRED_BITS = new Uint8Array(2 ** 21);

const byteOf = (fingerprint: number): number => (fingerprint >>> 3) % EXPIRED_BITS.length;
const bitOf = (fingerprint: number): number => 1 << (fingerprint & 7);

/** If this is false, no slot has the fingerprint in `expired`. */
export function mayHaveExpired(fingerprint: number): boolean {
  return (EXPIRED_BITS[byteOf(fingerprint)] & bitOf(fingerprint)) !== 0;
}

export class SessionLosses {
  /** The fingerprints of the stubs that have expired with claims, oldest first. */
  readonly expired: number[] = [];
  /** By the row of a stub. */
  readonly forced = new Map<number, Forced>();

  addExpired(fingerprint: number): void {
    EXPIRED_BITS[byteOf(fingerprint)] |= bitOf(fingerprint);
    this.forgetExpired(fingerprint);
    if (this.expired.push(fingerprint) > EXPIRED_SESSIONS_MAX) this.expired.shift();
  }

  forgetExpired(fingerprint: number): void {
    const at = this.expired.indexOf(fingerprint);
    if (at >= 0) this.expired.splice(at, 1);
  }

  /**
   * A client without a successful keep-alive for a TTL has lost its session anyway. Twice that time also covers the
   * commit of the last keep-alive before `now`.
   */
  addForced(stub: number, fencingToken: number, ttlMs: number, now: number): void {
    const before = this.forced.get(stub)?.fencingTokens ?? [];
    const isFull = before.length === FORCED_PER_STUB_MAX || before[0] === MANY_FORCED;
    const fencingTokens = isFull ? [MANY_FORCED] : [...before, fencingToken];
    this.forced.set(stub, { fencingTokens, reportedUntil: now + 2 * ttlMs });
  }

  /** The fencing tokens that a keep-alive must report at `now`. */
  forcedOf(stub: number, now: number): readonly number[] {
    const forced = this.forced.get(stub);
    return forced !== undefined && now < forced.reportedUntil ? forced.fencingTokens : [];
  }
}
