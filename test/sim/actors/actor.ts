/**
 * Simulates one client that uses one lock. It makes one claim after another, each with its own token, and
 * follows the rules for clients:
 *
 *   idle ─► acquiring ─201/200─► holding ─► releasing ─► idle
 *              │ 409: later, 503/unknown: the same token again   │
 *              └────────── gives up, or releases ◄───────────────┘
 *
 * The client relies on its lock until send time + waitedMs + expiresInMs on its own
 * clock, without a safety margin. The checker needs the most demanding client that
 * still keeps the contract.
 */
import { KindFlag } from '../../../src/platform/op.ts';
import type { PendingRequest, Client } from './client.ts';
import { type Claim, PLAIN, type Target } from '../checks/history.ts';
import type { Random } from '../../../harness/random.ts';
import { CROWDS } from './desired-state.ts';
import type { Reply } from './request.ts';

const TTLS_MS = [1_000, 1_000, 1_000, 1_500, 1_500, 2_500, 2_500, 6_000, 15_000];

export class Actor {
  private readonly client: Client;
  private readonly name: string;
  private readonly targets: (random: Random) => Target;
  private claim: Claim | undefined;
  private target = PLAIN;
  /** The last acquire. Responses to earlier ones of the same claim are ignored. */
  private pending: PendingRequest | undefined;
  /** Until when the claim is promised, on the client's clock. */
  private deadline = -Infinity;
  private ttlMs = 0;
  /** The shortest TTL ever requested. A renewal that is still on its way may set it. */
  private ttlMsMin = Infinity;
  /**
   * A request for this claim got no response or was duplicated by the network, so it may still take effect at
   * any time.
   */
  private strays = false;
  private lastFencingToken = 0;
  /** The claims whose acquire was sent exactly once, and got 201. Their releases say so. */
  private readonly sentOnce = new WeakSet<Claim>();

  /** @param targets returns the options for each new claim */
  constructor(client: Client, name: string, targets: (random: Random) => Target = () => PLAIN) {
    this.client = client;
    this.name = name;
    this.targets = targets;
    this.idle();
  }

  /** Waits for about `factor` times the client's pace. */
  private pause(factor: number, then: () => void): void {
    this.client.after(this.client.random.delay(this.client.paceMs * factor), then);
  }

  private idle(): void {
    if (this.client.stopped) return;
    this.pause(1.5, () => {
      if (this.client.stopped) return;
      if (this.client.random.chance(0.3)) this.look();
      this.begin();
    });
  }

  /** Sends a read in addition to everything else. */
  private look(): void {
    const { random } = this.client;
    const name = this.name;
    const remember = (reply: Reply | undefined) => {
      if (reply !== undefined && reply.holders.length > 0)
        this.lastFencingToken = random.pick(reply.holders).fencingToken;
    };
    if (random.chance(0.5) || this.lastFencingToken === 0) this.client.ask({ op: 'get', name }, remember);
    else this.client.ask({ op: 'verify', name, fencingToken: this.lastFencingToken }, remember);
  }

  private begin(): void {
    const { random } = this.client;
    this.target = this.targets(random);
    this.claim = this.client.newClaim(this.name, this.target);
    this.deadline = -Infinity;
    this.ttlMs = random.pick(TTLS_MS);
    this.ttlMsMin = this.ttlMs;
    this.strays = false;
    this.acquire(true);
  }

  private acquire(isFirst = false): void {
    const claim = this.claim!;
    const target = this.target;
    const { random } = this.client;
    claim.ownedUntilAtLeast = Math.max(claim.ownedUntilAtLeast, claim.firstSentAt + this.ttlMsMin * 0.999);
    const pending: PendingRequest = this.client.ask(
      { op: 'acquire', name: this.name, claim, ttlMs: this.ttlMs, target },
      (reply, record, sentLocal) => {
        if (this.pending !== pending) return;
        this.pending = undefined;
        if (record.copies > 0 || reply === undefined) this.strays = true;
        if (reply === undefined) return this.doubt();
        if (isFirst && record.copies === 0 && reply.status === 201) this.sentOnce.add(claim);
        if (reply.status < 300) {
          this.promised(reply, sentLocal);
          return this.hold(0);
        }
        if (reply.status >= 500) return this.pause(1, () => this.acquireAgain());
        if (reply.status === 409 && random.chance(0.4)) return this.pause(1, () => this.acquireAgain());
        this.idle();
      },
    );
    this.pending = pending;
    if (target.waitMs > 0) this.fidget(pending);
  }

  /** During a wait, cancels it, or sends another request with the same token, sometimes as a replacement. */
  private fidget(pending: PendingRequest): void {
    const { random } = this.client;
    const what = random.next();
    if (what > 0.3) return;
    this.client.after(random.between(0, this.target.waitMs), () => {
      if (this.pending !== pending) return;
      if (what < 0.12) return pending.cancel();
      if (!this.isFresh || this.claim!.isMade) return;
      this.acquire();
      if (what < 0.22) this.client.after(random.between(0, 8), () => pending.cancel());
    });
  }

  /** A token must not be used again after the service may have forgotten that it ended. */
  private get isFresh(): boolean {
    return this.client.now - this.claim!.firstSentAt < this.client.requestTimeoutMs * 0.8;
  }

  private acquireAgain(): void {
    if (this.isFresh && !this.claim!.isMade) this.acquire();
    else this.idle();
  }

  /** The acquire may have taken effect, now or later. */
  private doubt(): void {
    const { random } = this.client;
    if (this.claim!.isMade) return this.lose();
    if (random.chance(0.7)) return this.pause(0.5, () => this.acquireAgain());
    if (random.chance(0.6)) return this.release(2);
    this.idle();
  }

  /**
   * The client does not know the token, because the server created it. The process
   * releases what it acquires for a client that is gone.
   */
  private lose(): void {
    const claim = this.claim!;
    claim.ownedUntilAtLeast = claim.firstSentAt;
    claim.releaseSentAt = Math.min(claim.releaseSentAt, this.client.now);
    this.idle();
  }

  private hold(renewals: number): void {
    const { random, clock } = this.client;
    const left = this.deadline - clock.now();
    if (this.client.stopped) return this.release(3);
    if (this.target.mode === 'exclusive' && CROWDS.includes(this.name) && random.chance(0.4))
      this.downgrade();
    const what = random.next();
    if (what < 0.15) this.look();
    if (what < 0.4 && renewals < 4) {
      const wait = random.chance(0.3) ? left * random.between(0.05, 0.95) : random.delay(this.client.paceMs);
      this.client.after(Math.max(0, Math.min(wait, left)), () => this.renew(renewals));
    } else if (what < 0.9 || left > 3_000) {
      this.client.after(Math.max(0, Math.min(left, random.delay(this.client.paceMs))), () => this.release(3));
    } else {
      // The client lets the TTL expire. Its next action comes just before or after the deadline.
      this.client.after(Math.max(0, left + random.between(-20, 400)), () => this.tooLate());
    }
  }

  /** Doesn't wait for the response, so the downgrade races with the next renewal or release. It may be a retry. */
  private downgrade(): void {
    const claim = this.claim!;
    claim.downgradeSentAt = Math.min(claim.downgradeSentAt, this.client.now);
    this.client.ask({ op: 'downgrade', name: this.name, claim }, () => undefined);
  }

  private renew(renewals: number): void {
    const { random, clock } = this.client;
    const claim = this.claim!;
    const ttlMs = random.chance(0.3) ? random.pick(TTLS_MS) : 0;
    if (ttlMs !== 0) this.ttlMsMin = Math.min(this.ttlMsMin, ttlMs);
    // A renewal may shorten the TTL. It may have done so even if its response is lost.
    this.setDeadline(Math.min(this.deadline, clock.now() + this.ttlMsMin));
    this.client.ask({ op: 'renew', name: this.name, claim, ttlMs }, (reply, record, sentLocal) => {
      if (record.copies > 0 || reply === undefined) this.strays = true;
      if (reply?.status === 200) this.promised(reply, sentLocal);
      if (reply?.status === 410) {
        this.end(this.client.now);
        return this.idle();
      }
      this.hold(renewals + 1);
    });
  }

  private release(triesLeft: number): void {
    const claim = this.claim!;
    this.end(this.client.now);
    this.sendRelease(claim, triesLeft);
    // Use the same frame, so that the order within a batch matters.
    if (!this.client.stopped && this.client.random.chance(0.3)) this.begin();
    else this.idle();
  }

  private sendRelease(claim: Claim, triesLeft: number): void {
    claim.releaseSentAt = Math.min(claim.releaseSentAt, this.client.now);
    this.client.ask({ op: 'release', name: this.name, claim, flags: this.releaseFlags(claim) }, (reply) => {
      const failed = reply === undefined || reply.status >= 500;
      if (failed && triesLeft > 1) this.pause(1, () => this.sendRelease(claim, triesLeft - 1));
      else if (this.client.random.chance(0.15)) this.pause(6, () => this.useStale(claim));
    });
  }

  private releaseFlags(claim: Claim): number {
    return this.sentOnce.has(claim) ? KindFlag.sentOnce.bit : 0;
  }

  private tooLate(): void {
    const claim = this.claim!;
    this.pause(1, () => this.useStale(claim));
    this.idle();
  }

  /** Uses the token of a claim that has ended, or should have. */
  private useStale(claim: Claim): void {
    const { random } = this.client;
    const op = random.pick(['renew', 'release', 'verify'] as const);
    if (op === 'release') claim.releaseSentAt = Math.min(claim.releaseSentAt, this.client.now);
    this.client.ask({ op, name: this.name, claim, flags: this.releaseFlags(claim) }, () => undefined);
  }

  private promised(reply: Reply, sentLocal: number): void {
    const claim = this.claim!;
    claim.fencingToken ||= reply.fencingToken;
    this.lastFencingToken = reply.fencingToken;
    const reported = sentLocal + reply.waitedMs + reply.expiresInMs;
    this.setDeadline(this.strays ? Math.min(reported, sentLocal + this.ttlMsMin) : reported);
  }

  private setDeadline(local: number): void {
    const claim = this.claim!;
    const { now, clock } = this.client;
    this.deadline = local;
    const until = clock.trueTimeOf(local);
    claim.promisedUntil = until;
    claim.ownedUntilAtLeast = until;
    if (claim.releaseSentAt < Infinity) return;
    const current = claim.beliefs.at(-1);
    if (current !== undefined && current.until >= now) current.until = Math.max(now, until);
    else if (until > now) claim.beliefs.push({ from: now, until });
  }

  /** The client no longer relies on its claim. */
  private end(at: number): void {
    const current = this.claim!.beliefs.at(-1);
    if (current !== undefined && current.until > at) current.until = at;
  }
}
