/**
 * Simulates how a client uses sessions: one after another, each with its own locks.
 *
 *   opening ─► alive ── acquires and releases locks, keeps  the session alive ──┐
 *                ▲─────────────────────────────────────────────────────────────┘
 *                └─► ended by the client, expired, or reported as ended ─► opening
 *
 * The client relies on a lock of a session until the last deadline from a response:
 * the response to its acquire, or to any keep-alive. A client that pauses beyond its
 * deadline relies on all its locks again if its next keep-alive succeeds.
 */
import type { Client } from './client.ts';
import { type Claim, PLAIN, type Target } from '../checks/history.ts';
import type { Reply } from './request.ts';

const TTLS_MS = [1_000, 1_500, 2_500, 6_000];
const WAITS_MS = [200, 1_000, 4_000];
/** The most locks that one session acquires. */
const LOCKS_MAX = 5;

interface Held {
  readonly claim: Claim;
  /** Time on the client's clock. */
  deadline: number;
}

export class SessionActor {
  private readonly client: Client;
  private readonly names: readonly string[];
  private readonly waits: number;
  private readonly pauses: boolean;
  private isPaused = false;
  private session = '';
  private ttlMs = 0;
  /** Until when the session itself is promised, on the client's clock. */
  private deadline = -Infinity;
  private held = new Map<string, Held>();

  /** @param waits the share of claims that wait */
  constructor(client: Client, names: readonly string[], waits: number, pauses = false) {
    this.client = client;
    this.names = names;
    this.waits = waits;
    this.pauses = pauses;
    this.idle();
  }

  private idle(): void {
    this.later(3, () => {
      if (!this.client.stopped) this.open();
    });
  }

  private later(factor: number, then: () => void): void {
    this.client.after(this.client.random.delay(this.client.paceMs * factor), then);
  }

  private open(): void {
    const { random } = this.client;
    this.session = this.client.newToken();
    this.ttlMs = random.pick(TTLS_MS);
    this.held = new Map();
    this.isPaused = false;
    const session = this.session;
    this.client.sendSessionOp('open', session, this.ttlMs, (reply, sentLocal) => {
      if (reply === undefined || reply.status >= 300) return this.idle();
      this.deadline = sentLocal + reply.waitedMs + reply.expiresInMs;
      this.keepAlive(session);
      this.live(session);
    });
  }

  /** Whether `session` is still the current session. */
  private is(session: string): boolean {
    return this.session === session && this.deadline > this.client.clock.now();
  }

  private live(session: string): void {
    const { random } = this.client;
    this.later(1, () => {
      if (this.session !== session) return;
      if (!this.is(session)) return this.lapse();
      const what = random.next();
      if (this.client.stopped || what < 0.04) return this.end();
      // The client abandons its session and lets it expire.
      if (what < 0.06) return this.lapse();
      if (what > 0.93 && this.mayPause) return this.pause(session);
      if (what < 0.25) this.release();
      else if (this.held.size < LOCKS_MAX) this.acquire(session);
      this.live(session);
    });
  }

  private get mayPause(): boolean {
    return this.pauses && [...this.held.values()].every(({ deadline }) => deadline > -Infinity);
  }

  private pause(session: string): void {
    const { client } = this;
    this.isPaused = true;
    const pauseMs = this.deadline - client.clock.now() + this.ttlMs * client.random.between(-0.1, 0.3);
    client.after(Math.max(0, pauseMs), () => {
      if (this.session !== session) return;
      if (client.stopped) return this.lapse();
      this.renew(session, () => {
        this.isPaused = false;
        this.live(session);
      });
    });
  }

  private acquire(session: string): void {
    const { random, now } = this.client;
    const name = random.pick(this.names);
    if (this.held.has(name)) return;
    const waitMs = random.chance(this.waits) ? random.pick(WAITS_MS) : 0;
    const target: Target = { ...PLAIN, waitMs, session };
    const claim = this.client.newClaim(name, target);
    // When the session ends, its claims may end too, whoever ended it.
    claim.ownedUntilAtLeast = now;
    const held: Held = { claim, deadline: -Infinity };
    this.held.set(name, held);
    const sessionDeadline = this.deadline;
    this.client.ask({ op: 'acquire', name, claim, target }, (reply, record, sentLocal) => {
      const isOurs = this.held.get(name) === held;
      if (reply?.code === 'session_ended' && this.session === session) return this.lapse();
      if (reply === undefined || reply.status >= 300 || !isOurs || !this.is(session)) {
        if (isOurs) this.held.delete(name);
        // The lock may be held now or later, but it is no longer needed.
        if (reply === undefined || reply.status < 300) this.sendRelease(held);
        return;
      }
      if (record.copies === 0) claim.fencingToken ||= reply.fencingToken;
      held.deadline = sessionDeadline;
      this.promise(held, sentLocal, reply);
    });
  }

  private promise(held: Held, sentLocal: number, reply: Reply): void {
    const { clock, now } = this.client;
    const { claim } = held;
    held.deadline = Math.max(held.deadline, sentLocal + reply.waitedMs + reply.expiresInMs);
    if (claim.releaseSentAt < Infinity) return;
    const until = clock.trueTimeOf(held.deadline);
    claim.promisedUntil = until;
    claim.ownedUntilAtLeast = until;
    const current = claim.beliefs.at(-1);
    if (current !== undefined && current.until >= now) current.until = Math.max(now, until);
    else if (until > now) claim.beliefs.push({ from: now, until });
  }

  private keepAlive(session: string): void {
    const { random } = this.client;
    this.client.after(this.ttlMs * random.between(0.1, 0.6), () => {
      if (this.isPaused ? this.session !== session : !this.is(session)) return;
      if (!this.isPaused) this.renew(session);
      this.keepAlive(session);
    });
  }

  private renew(session: string, then?: () => void): void {
    const promised = [...this.held.values()].filter(({ deadline }) => deadline > -Infinity);
    this.client.sendSessionOp('keepalive', session, 0, (reply, sentLocal) => {
      if (this.session !== session) return;
      if (reply?.status === 410) return this.lapse();
      if (reply?.status === 200) {
        this.deadline = Math.max(this.deadline, sentLocal + reply.waitedMs + reply.expiresInMs);
        for (const held of promised) this.promise(held, sentLocal, reply);
      }
      then?.();
    });
  }

  private release(): void {
    const promised = [...this.held].filter(([, { deadline }]) => deadline > -Infinity);
    if (promised.length === 0) return;
    const [name, held] = this.client.random.pick(promised);
    this.held.delete(name);
    this.sendRelease(held);
  }

  private sendRelease({ claim }: Held): void {
    this.giveUp(claim);
    this.client.ask({ op: 'release', name: claim.name, claim }, () => undefined);
  }

  private end(): void {
    const session = this.session;
    for (const { claim } of this.held.values()) this.giveUp(claim);
    this.session = '';
    this.client.sendSessionOp('end', session, 0, () => this.idle());
  }

  /** The client no longer relies on the session or its locks. */
  private lapse(): void {
    for (const { claim } of this.held.values()) this.giveUp(claim);
    this.session = '';
    this.idle();
  }

  /** The client no longer relies on the claim, which may end from now on. */
  private giveUp(claim: Claim): void {
    const { now } = this.client;
    claim.releaseSentAt = Math.min(claim.releaseSentAt, now);
    claim.ownedUntilAtLeast = Math.min(claim.ownedUntilAtLeast, now);
    const current = claim.beliefs.at(-1);
    if (current !== undefined && current.until > now) current.until = now;
  }
}
