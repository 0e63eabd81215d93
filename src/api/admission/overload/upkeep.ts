/** Tells upkeep from requests that only look like it, and could otherwise flood the workers without any bound. */
import { crc32 } from 'node:zlib';
import { LIMITS } from '../../../platform/limits.ts';
import { isRenewal, isUpkeep, Kind, type Op } from '../../../platform/op.ts';
import type { OverloadReason } from '../../../platform/metrics/overload-reasons.ts';
import { TokenBucket } from '../../identity/token-bucket.ts';

export const MISS_STATUS = 410;
/** This much still passes as upkeep, so that a connection can recover while its new work is rejected. */
const PROBES = { perSecond: 2, burst: 8 };
/** Shorter than the 3.3 s between two renewals of a lock with a TTL of 10 s. */
const PERIOD_MS = 2_000;

/** Decides which upkeep is passed on although upkeep has already filled its destination. */
export class ExcessUpkeep {
  /** Counts the periods. */
  private period = 0;
  private missedIn = -Infinity;
  /** The hashes of renewed claims, each combined with its period. A collision only hides a repetition. */
  private renewed: Int32Array | undefined;

  sweep(now: number): void {
    this.period = Math.floor(now / PERIOD_MS);
  }

  /** Some connection's upkeep keeps finding no claim. */
  missed(): void {
    this.missedIn = this.period;
  }

  /** The op must have been placed. */
  rejectionOf(op: Op, misses: Misses): OverloadReason | undefined {
    // Thousands of such connections can each send a frame before their first response.
    if (this.period <= this.missedIn + 1 && !misses.hasSucceeded && !misses.probe(op.receivedAt))
      return 'worker_busy';
    if (!isRenewal(op.kind)) return undefined;
    const renewed = (this.renewed ??= new Int32Array(2 ** 20));
    const claim = (op.hash ^ crc32(op.bytes.subarray(op.tokenAt, op.tokenAt + op.tokenLength))) >>> 0;
    if (renewed[claim % renewed.length] === (claim ^ this.period)) return 'repeated_renewal';
    renewed[claim % renewed.length] = claim ^ this.period;
    return undefined;
  }
}

/**
 * Upkeep that finds no claim is new work. Only a worker can tell, so a connection is judged by its responses: after
 * many 410s in a row, its releases count as new work until one succeeds. Its renewals are judged separately, so that
 * cleaning up after failed calls never costs a lock.
 */
export class Misses {
  hasSucceeded = false;
  private readonly excess: ExcessUpkeep | undefined;
  private renewals = 0;
  private releases = 0;
  /** At least the open requests other than renewals. Responses don't name their op, so these get the blame first. */
  private others = 0;
  private probes: TokenBucket | undefined;

  constructor(excess?: ExcessUpkeep) {
    this.excess = excess;
  }

  /** Whether the connection's requests of this kind count as upkeep. */
  trusts(kind: number): boolean {
    if (!isUpkeep(kind)) return false;
    return (isRenewal(kind) ? this.renewals : this.releases) < LIMITS.missesMax || kind === Kind.cancel;
  }

  /** Call this once for each request. Returns whether it counts as upkeep. */
  received(kind: number, now: number): boolean {
    if (!isRenewal(kind) && this.others < LIMITS.queuedOpsMax) this.others++;
    return this.trusts(kind) || (isUpkeep(kind) && this.probe(now));
  }

  probe(now: number): boolean {
    return (this.probes ??= new TokenBucket(PROBES)).take(1, now) > 0;
  }

  responded(status: number): void {
    if (status === 200) this.renewals = 0;
    else if (status === 204) this.releases = 0;
    else if (status === MISS_STATUS && (this.others > 0 ? ++this.releases : ++this.renewals) >= PROBES.burst)
      this.excess?.missed();
    if (status >= 200 && status <= 204) this.hasSucceeded = true;
    if (status > 200 && status <= MISS_STATUS && this.others > 0) this.others--;
  }
}
