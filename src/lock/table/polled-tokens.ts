/**
 * Recognises a caller that polls a lock with one token, and releases that token after every try. Each such release
 * finds no claim and ends the token, so the caller would never get the lock.
 *
 * One acquire after a release proves nothing: it may be the delayed acquire that the release was meant to stop. But a
 * polling caller repeats itself. So an acquire is accepted as a new try if both of these hold:
 *
 * - Its server certainly read it after the token's last release.
 * - It follows no more releases than the acquire before it did. An extra release has overtaken an acquire.
 *
 *   polling      release, acquire (rejected), release, acquire (accepted), release, acquire (accepted)
 *   overtaking   … acquire (accepted), release, release, acquire (rejected)
 *
 * Nothing here is stored. Without an entry the token is simply ended, so forgetting one costs the caller one try.
 */
import { KindFlag, type Op } from '../../platform/op.ts';
import { latin1 } from '../latin1.ts';

/** Per arena, which keeps two generations: under 1 MiB. */
const GENERATION_TOKENS_MAX = 2_048;

/** A slot as this worker serves it now. If it leaves and returns, it may have seen other releases. */
interface ServedSlot {
  readonly number: number;
  readonly announcement: number;
}

export class PolledToken {
  releasedAt = 0;
  /** If not, only releases have ended the token. */
  mayHaveHadClaim: boolean;
  private releases = 0;
  private releasesBeforeLastTry = 0;
  /** The verdict on the current try, which may consist of several acquires. */
  private isAccepted = false;

  constructor(mayHaveHadClaim: boolean) {
    this.mayHaveHadClaim = mayHaveHadClaim;
  }

  released(now: number): void {
    this.releasedAt = now;
    this.releases++;
  }

  /** Counts the acquire, and returns whether it may get the lock. */
  accepts(op: Op): boolean {
    // A resumed wait doesn't show when it was first read.
    if (op.has(KindFlag.resumed) || op.earliestReceivedAt <= this.releasedAt) return false;
    if (this.releases === 0) return this.isAccepted;
    this.isAccepted = this.releases <= this.releasesBeforeLastTry;
    this.releasesBeforeLastTry = this.releases;
    this.releases = 0;
    return this.isAccepted;
  }

  /** The try was granted or queued. Once that claim has ended, a copy of its acquire must be rejected. */
  claimed(): void {
    this.isAccepted = false;
    this.mayHaveHadClaim = true;
  }
}

export class PolledTokens {
  private readonly keepMs: number;
  private current = new Map<string, PolledToken>();
  private previous = new Map<string, PolledToken>();
  private currentSince = 0;

  /** @param keepMs how long a release ends its token */
  constructor(keepMs: number) {
    this.keepMs = keepMs;
  }

  /** Call when a release has found no claim. `wasEnded`: its token had ended before. */
  released(slot: ServedSlot, op: Op, wasEnded: boolean, now: number): void {
    const key = keyOf(slot, op);
    const token = this.get(key, now) ?? new PolledToken(wasEnded);
    token.released(now);
    if (this.current.size >= GENERATION_TOKENS_MAX || now - this.currentSince >= this.keepMs) {
      this.previous = this.current;
      this.current = new Map();
      this.currentSince = now;
    }
    this.current.set(key, token);
  }

  /** The op's token, if a release that found no claim has ended it. An Idempotency-Key is never used again. */
  find(slot: ServedSlot, op: Op, now: number): PolledToken | undefined {
    return op.has(KindFlag.keyed) ? undefined : this.get(keyOf(slot, op), now);
  }

  private get(key: string, now: number): PolledToken | undefined {
    const token = this.current.get(key) ?? this.previous.get(key);
    return token !== undefined && now - token.releasedAt < this.keepMs ? token : undefined;
  }
}

function keyOf({ number, announcement }: ServedSlot, { hash, bytes, tokenAt, tokenLength }: Op): string {
  return `${number} ${announcement} ${hash} ${latin1(bytes, tokenAt, tokenLength)}`;
}
