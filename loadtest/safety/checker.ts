/**
 * Tracks which clients believe they hold which locks. A client believes it from the response that grants the
 * lock until it sends the release, or at most until its deadline: send time + waitedMs + expiresInMs, all on
 * one clock. There are two violations: conflicting beliefs that overlap in time, and a fencing token that is
 * not above that of an exclusive grant known before the request was sent.
 *
 * Events must arrive in time order. The checker stores only the current beliefs and one number per name, so
 * it can run for hours.
 *
 *   requested ─► granted ─ renewed … ─► ended
 *     └─ rejected, no response ─► ended
 */
import type { Safety } from '../results/result.ts';

/** As in src/platform/op.ts. */
export const SafetyMode = { exclusive: 0, shared: 1, semaphore: 2 } as const;

/** Times are in ms on one monotonic clock. Claim numbers are unique across all processes. */
export interface ClaimObserver {
  requested(at: number, claim: number, name: number, mode: number, limit: number): void;
  granted(at: number, claim: number, until: number, fencingToken: number): void;
  /** Extends the belief to `until`. `fencingToken` is 0 if the response does not include it. */
  renewed(at: number, claim: number, until: number, fencingToken: number): void;
  /** The client no longer believes it holds the claim, or the claim was never granted. */
  ended(at: number, claim: number): void;
}

interface Claim {
  readonly number: number;
  readonly name: number;
  readonly mode: number;
  readonly limit: number;
  /** The highest exclusive fencing token that was known when the claim was requested. */
  readonly floor: number;
  fencingToken: number;
  until: number;
}

const EXAMPLES_MAX = 10;

export class SafetyChecker implements ClaimObserver {
  private readonly claims = new Map<number, Claim>();
  private readonly holders = new Map<number, Claim[]>();
  /** By name: the highest fencing token of an exclusive grant. */
  private readonly highest = new Map<number, number>();
  private readonly examples: string[] = [];
  private readonly nameOf: (name: number) => string;
  private twoHolders = 0;
  private fallingFences = 0;

  constructor(nameOf: (name: number) => string = String) {
    this.nameOf = nameOf;
  }

  get safety(): Safety {
    return {
      twoHolders: this.twoHolders,
      fallingFences: this.fallingFences,
      examples: [...this.examples],
    };
  }

  /** The number of claims that are held or requested. */
  get size(): number {
    return this.claims.size;
  }

  requested(_at: number, claim: number, name: number, mode: number, limit: number): void {
    const floor = this.highest.get(name) ?? 0;
    this.claims.set(claim, { number: claim, name, mode, limit, floor, fencingToken: 0, until: 0 });
  }

  granted(at: number, number: number, until: number, fencingToken: number): void {
    const claim = this.claims.get(number);
    if (claim === undefined) return;
    claim.fencingToken = fencingToken;
    claim.until = until;
    this.checkFence(claim);
    if (claim.mode === SafetyMode.exclusive) {
      this.highest.set(claim.name, Math.max(fencingToken, this.highest.get(claim.name) ?? 0));
    }
    // A client does not rely on a grant that arrives after its deadline.
    if (until > at) this.addHolder(at, claim);
    else this.claims.delete(number);
  }

  renewed(at: number, number: number, until: number, fencingToken: number): void {
    const claim = this.claims.get(number);
    if (claim === undefined) return;
    if (fencingToken !== 0 && fencingToken !== claim.fencingToken) {
      this.fallingFences++;
      this.addExample(`a renewal of ${this.shown(claim)} returned the fencing token ${fencingToken}`);
    }
    // A renewal revives a belief that had expired, so check it again against the current holders.
    const wasOver = claim.until <= at;
    claim.until = Math.max(claim.until, until);
    if (wasOver && until > at) {
      this.removeHolder(claim);
      this.addHolder(at, claim);
    }
  }

  ended(_at: number, number: number): void {
    const claim = this.claims.get(number);
    if (claim === undefined) return;
    this.claims.delete(number);
    this.removeHolder(claim);
  }

  private checkFence(claim: Claim): void {
    const highest = this.highest.get(claim.name) ?? 0;
    const isTwice = claim.mode === SafetyMode.exclusive && claim.fencingToken === highest;
    if (claim.fencingToken > claim.floor && !isTwice) return;
    this.fallingFences++;
    this.addExample(`${this.shown(claim)} was requested after the fencing token ${claim.floor} was known`);
  }

  private addHolder(at: number, claim: Claim): void {
    const holders = (this.holders.get(claim.name) ?? []).filter((holder) => holder.until > at);
    const inConflict = holders.filter((other) => isConflict(claim, other));
    const permits = claim.mode === SafetyMode.semaphore ? holders.length + 1 : 0;
    if (inConflict.length > 0) {
      this.twoHolders++;
      this.addExample(
        `two holders at ${at.toFixed(1)} ms: ${this.shown(inConflict[0])} and ${this.shown(claim)}`,
      );
    } else if (permits > claim.limit) {
      this.twoHolders++;
      this.addExample(
        `${permits} holders of a semaphore of ${claim.limit}: the last is ${this.shown(claim)}`,
      );
    }
    holders.push(claim);
    this.holders.set(claim.name, holders);
  }

  private removeHolder(claim: Claim): void {
    const holders = this.holders.get(claim.name);
    const at = holders?.indexOf(claim) ?? -1;
    if (at < 0) return;
    if (holders!.length === 1) this.holders.delete(claim.name);
    else holders!.splice(at, 1);
  }

  private shown(claim: Claim): string {
    return `claim ${claim.number} of ${this.nameOf(claim.name)} (token ${claim.fencingToken}, until ${claim.until.toFixed(1)} ms)`;
  }

  private addExample(example: string): void {
    if (this.examples.length < EXAMPLES_MAX) this.examples.push(example);
  }
}

/** Whether the two claims exclude each other, regardless of the number of holders. */
function isConflict(one: Claim, other: Claim): boolean {
  if (one.mode !== other.mode) return true;
  return one.mode === SafetyMode.exclusive;
}
