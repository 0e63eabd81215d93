/** Tells upkeep from requests that only look like it, and could otherwise flood the workers without any bound. */
import { crc32 } from 'node:zlib';
import { LIMITS } from '../../../platform/limits.ts';
import { isRenewal, isUpkeep, Kind, type Op } from '../../../platform/op.ts';
import type { OverloadReason } from '../../../platform/metrics/overload-reasons.ts';
import { TokenBucket } from '../../identity/token-bucket.ts';

export const MISS_STATUS = 410;
/** This much still passes as upkeep, so that a connection can recover while its new work is rejected. */
const PROBES = { perSecond: 2, burst: 8 };
/** Misses and rejections are remembered for the rest of their period, and the next one. */
const PERIOD_MS = 2_000;
/** With a TTL of 10 s, a batch gives up on a renewal after this time. The retry must not count as a repetition. */
const REPEAT_MS = 1_000;
/** Many, because all misses may go to one of many workers: the one whose acquires are being shed. */
const SUCCESSES_PER_MISS = 100;

/** Decides which upkeep is passed on although upkeep has already filled its destination. */
export class ExcessUpkeep {
  /** Counts the periods. */
  period = 0;
  /** Counts the intervals of REPEAT_MS. */
  private interval = 0;
  private missedIn = -Infinity;
  private rejectedIn = -Infinity;
  /** The hashes of renewed claims, each combined with its interval. A collision only hides a repetition. */
  private renewed: Int32Array | undefined;

  /**
   * How many times upkeep may fill a bound. A flood keeps the backlog there, and a wide session's keep-alive waits
   * behind it three times. So it is lower while upkeep is being rejected.
   */
  get headroom(): number {
    return this.period <= this.rejectedIn + 1 ? LIMITS.upkeepHeadroom - 1 : LIMITS.upkeepHeadroom;
  }

  sweep(now: number): void {
    this.period = Math.floor(now / PERIOD_MS);
    this.interval = Math.floor(now / REPEAT_MS);
  }

  /** Some connection's upkeep keeps finding no claim. */
  missed(): void {
    this.missedIn = this.period;
  }

  /** The op must have its hash and slot. */
  rejectionOf(op: Op, misses: Misses): OverloadReason | undefined {
    const reason = this.reasonFor(op, misses);
    if (reason !== undefined) this.rejectedIn = this.period;
    return reason;
  }

  private reasonFor(op: Op, misses: Misses): OverloadReason | undefined {
    // Thousands of such connections can each send a frame before their first response.
    const isUnproven = this.period <= this.missedIn + 1 && !misses.hasSucceeded;
    if ((isUnproven || misses.debtOf(op.kind) >= PROBES.burst) && !misses.probe(op.receivedAt))
      return 'worker_busy';
    if (!isRenewal(op.kind)) return undefined;
    const renewed = (this.renewed ??= new Int32Array(2 ** 20));
    const claim = (op.hash ^ crc32(op.bytes.subarray(op.tokenAt, op.tokenAt + op.tokenLength))) >>> 0;
    if (renewed[claim % renewed.length] === (claim ^ this.interval)) return 'repeated_renewal';
    renewed[claim % renewed.length] = claim ^ this.interval;
    return undefined;
  }
}

/** The 410s of one kind of upkeep. */
class Tally {
  inRow = 0;
  /** Those that successes have not made up for. It lapses after a whole period without a 410. */
  debt = 0;
  missedIn = 0;
}

/**
 * Upkeep that finds no claim is new work. Only a worker can tell, so a connection is judged by its responses. Its
 * renewals are judged apart from its releases, so that cleaning up after failed calls never costs a lock.
 *
 * - After many 410s in a row, either kind is new work and counts toward the rate limit, until one succeeds.
 * - After as many among successes, releases are new work too. A late renewal loses a lock, so renewals remain upkeep,
 *   but need room (`ExcessUpkeep`).
 */
export class Misses {
  hasSucceeded = false;
  /** Is told of the same responses. */
  parent: Misses | undefined = undefined;
  private readonly excess: ExcessUpkeep;
  private readonly renewals = new Tally();
  private readonly releases = new Tally();
  private probes: TokenBucket | undefined;

  constructor(excess = new ExcessUpkeep()) {
    this.excess = excess;
  }

  /** Whether any 410 is still held against the connection. */
  get hasAny(): boolean {
    return this.renewals.debt > 0 || this.debtOf(Kind.release) > 0;
  }

  /** Whether the connection's requests of this kind count as upkeep. */
  trusts(kind: number): boolean {
    return this.findsClaims(kind) && (isRenewal(kind) || this.debtOf(kind) < LIMITS.missesMax);
  }

  /** Whether one request counts as upkeep, if only as a probe. */
  admit(kind: number, now: number): boolean {
    return isUpkeep(kind) && (this.trusts(kind) || this.probe(now));
  }

  /** @param isAdmitted what `admit` has returned */
  countsTowardRate(kind: number, isAdmitted: boolean): boolean {
    return kind === Kind.downgrade || kind === Kind.adopt || !(isAdmitted || this.findsClaims(kind));
  }

  probe(now: number): boolean {
    return (this.probes ??= new TokenBucket(PROBES)).take(1, now) > 0;
  }

  debtOf(kind: number): number {
    const { debt, missedIn } = this.tallyOf(kind);
    return debt > 0 && this.excess.period <= missedIn + 1 && kind !== Kind.cancel ? debt : 0;
  }

  responded(kind: number, status: number): void {
    this.parent?.responded(kind, status);
    if (status >= 200 && status <= 204) this.hasSucceeded = true;
    if (!isUpkeep(kind)) return;
    const tally = this.tallyOf(kind);
    if (status === MISS_STATUS) {
      tally.debt = Math.min(this.debtOf(kind) + 1, 2 * LIMITS.missesMax);
      tally.missedIn = this.excess.period;
      if (++tally.inRow >= PROBES.burst) this.excess.missed();
    } else if (tally.debt > 0 && status === (isRenewal(kind) ? 200 : 204)) {
      tally.inRow = 0;
      tally.debt = Math.max(0, this.debtOf(kind) - 1 / SUCCESSES_PER_MISS);
    }
  }

  /** False for new work, and after many 410s in a row. */
  findsClaims(kind: number): boolean {
    return isUpkeep(kind) && (this.tallyOf(kind).inRow < LIMITS.missesMax || kind === Kind.cancel);
  }

  private tallyOf(kind: number): Tally {
    return isRenewal(kind) ? this.renewals : this.releases;
  }
}
