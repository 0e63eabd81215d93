/**
 * Checks queues by what the stores applied and what clients did:
 *
 *   durability   a queue position is written before it is reported to the client
 *   live client  no grant to a waiter whose process was dead when the owner took
 *                the slot, or, while no message is delayed, whose end the owner
 *                must have noticed
 *   liveness     without faults, no client keeps waiting for a free lock or loses
 *                its position, and a client that is gone blocks the queue no longer
 *                than the grace period
 *   queue        a wait ends when its time is over, not before. It is cancelled
 *                only if its client asked for that, or sent another request for
 *                the same claim
 */
import { LIMITS } from '../../../src/platform/limits.ts';
import type { AuditOptions } from './audit-options.ts';
import { describe } from './checker.ts';
import { SIDE_PREFIX, HERD, type History, type OpRecord, type Violation } from './history.ts';
import type { Grant, Idle, Wait } from './journal-state.ts';
import { tokenHex } from '../actors/request.ts';

/**
 * How long a lock may be free although somebody waits for it: the process of the
 * waiter must find the new owner, or reach it again.
 */
const RESUMED_MS = 2_000;
/** Replaces RESUMED_MS if owners never change: the commit that ends a claim also has the next grant. */
const GRANTED_MS = 50;
/** How late the final response to a wait may be after its time has ended. */
const FINAL_RESPONSE_MS = 600;
/** Allows for clocks that run at different rates. */
const CLOCK_SHARE = 0.999;
/**
 * Time from the end of a client until the owner knows: by its cancellation, or by
 * the silence of its process.
 */
const noticedMs = (): number => 2 * LIMITS.peerSilenceMs + 1_800;

/** Returns the terms that owned the lock's slot at any time in a period. */
export type OwnersOf = (name: string, from: number, to: number) => readonly string[];

export function checkWaits(
  waits: readonly Wait[],
  idles: readonly Idle[],
  grants: readonly Grant[],
  history: History,
  options: AuditOptions,
  violations: Violation[],
  ownersOf: OwnersOf,
): void {
  const audit = new WaitsAudit(waits, history, options, violations);
  audit.checkReported();
  for (const grant of grants) if (grant.wait !== undefined) audit.checkLive(grant);
  for (const idle of idles) audit.checkIdle(idle);
  for (const wait of waits) audit.checkKept(wait);
  for (const op of history.ops) if (op.target.waitMs > 0) audit.checkResponse(op, ownersOf);
}

class WaitsAudit {
  private readonly history: History;
  private readonly options: AuditOptions;
  private readonly violations: Violation[];
  /** By name and token. */
  private readonly waits = new Map<string, Wait[]>();
  /** Requests to wait, also by name and token. */
  private readonly requests = new Map<string, OpRecord[]>();

  constructor(waits: readonly Wait[], history: History, options: AuditOptions, violations: Violation[]) {
    this.history = history;
    this.options = options;
    this.violations = violations;
    for (const wait of waits) add(this.waits, `${wait.name} ${wait.token}`, wait);
    for (const op of history.ops)
      if (op.op === 'acquire' && op.target.waitMs > 0)
        add(this.requests, `${op.name} ${tokenHex(op.token)}`, op);
  }

  checkReported(): void {
    for (const op of this.history.ops) {
      if (op.queuedAt === Infinity) continue;
      const waits = this.waits.get(`${op.name} ${tokenHex(op.token)}`) ?? [];
      if (waits.some(({ queuedAt }) => queuedAt <= op.queuedAt)) continue;
      const text = `a queue position was reported at ${ms(op.queuedAt)}, before it was written: ${describe(op)}`;
      this.violations.push({ rule: 'durability', text });
    }
  }

  /**
   * Checks that somebody could still receive the grant. Skips copied requests,
   * because nobody knows which copy the grant was for, and side locks, whose requests the history lacks.
   */
  checkLive({ name, fencingToken, token, grantedAt, bySince }: Grant): void {
    const ops = this.requestsBefore(name, token, grantedAt);
    if (name.startsWith(SIDE_PREFIX) || ops.some(({ copies }) => copies > 0)) return;
    const { killedAt } = this.history;
    const isDead = ops.every(({ wire, queuedAt }) => {
      const at = killedAt.get(wire) ?? Infinity;
      // A request that never got a queue position may have been parked at the new owner until its slot was
      // served. It was sent there before its process died.
      return at < bySince && (queuedAt < Infinity || at + noticedMs() < grantedAt);
    });
    const isGone = ops.every((op) => this.goneAt(op) + noticedMs() < grantedAt);
    if (!isDead && !(isGone && this.options.attentive)) return;
    const text = `${name}: granted (${fencingToken}) at ${ms(grantedAt)} to nobody: ${ops.map(describe).join('; ')}`;
    this.violations.push({ rule: 'live client', text });
  }

  checkIdle({ wait, from, to, graceFrom }: Idle): void {
    const { prompt, still, wellFrom = Infinity } = this.options;
    const since = prompt ? from : Math.max(from, wellFrom);
    if (to - since <= (still ? GRANTED_MS : this.resumedMs)) return;
    const op = this.waiting(wait, since, to);
    const isInGrace = to - Math.max(since, graceFrom) <= LIMITS.reattachMs + this.resumedMs;
    if (op === undefined && isInGrace) return;
    const who = op === undefined ? `waiter ${wait.number}, whose client is gone` : describe(op);
    const text = `${wait.name}: could have been granted from ${ms(from)} to ${ms(to)}: ${who}`;
    this.violations.push({ rule: 'liveness', text });
  }

  checkResponse(op: OpRecord, ownersOf: OwnersOf): void {
    const { seen, sentAt, endedAt, target, copies } = op;
    const { prompt, honestClocks, resumedMs } = this.options;
    if (seen === undefined || copies > 0) return;
    const overAt = sentAt + target.waitMs * CLOCK_SHARE;
    const isEarly = honestClocks && seen.code === 'wait_timeout' && endedAt < overAt;
    const dueAt = endedAt - (resumedMs ?? 0) - FINAL_RESPONSE_MS;
    const isLate = prompt && dueAt > overAt && !this.isBehindHerd(op, dueAt, ownersOf);
    const isLost = prompt && seen.code === 'moving';
    if (isEarly || isLate || isLost || (seen.code === 'cancelled' && !this.wasCancelled(op)))
      this.violations.push({ rule: 'queue', text: `a wait of ${target.waitMs} ms: ${describe(op)}` });
  }

  /** Whether an earlier request of the herd was still undecided at `at`. A term decides its ops in order. */
  private isBehindHerd(op: OpRecord, at: number, ownersOf: OwnersOf): boolean {
    const herdOwners = ownersOf(HERD, op.sentAt, at);
    const owners = ownersOf(op.name, op.sentAt, at);
    // An acquire in a session has several steps, some at the session's home, which the history does not show.
    const hasSteps = op.target.session !== '';
    if (!hasSteps && !owners.some((term) => herdOwners.includes(term))) return false;
    // A wait is sent again to each new owner.
    const lastSentAt = hasSteps || new Set(owners).size > 1 ? at : op.sentAt;
    return this.history.ops.some(
      ({ name, sentAt, queuedAt, endedAt }) =>
        name === HERD && sentAt < lastSentAt && endedAt < Infinity && Math.min(queuedAt, endedAt) > at,
    );
  }

  /**
   * Whether the client cancelled the wait or sent another request for the same claim, which takes over the
   * queue position.
   */
  private wasCancelled(op: OpRecord): boolean {
    if (op.cancelledAt <= op.endedAt) return true;
    const others = this.history.ops.filter(({ token, name }) => token === op.token && name === op.name);
    // If owners change, an earlier request may be sent again after this one.
    return others.some(({ id, op: kind, target, sentAt }) => {
      if (sentAt > op.endedAt) return false;
      return kind === 'release' || (target.waitMs > 0 && (this.options.still ? id > op.id : id !== op.id));
    });
  }

  checkKept(wait: Wait): void {
    const { prompt, wellFrom = Infinity } = this.options;
    const { name, end, endedAt } = wait;
    if (end !== 'lost' || !(prompt || endedAt > wellFrom + this.resumedMs)) return;
    const op = this.waiting(wait, endedAt - this.resumedMs, endedAt);
    // The queue entry ends when the wait times out, whether or not a client is attached.
    if (op === undefined || op.sentAt + op.target.waitMs * CLOCK_SHARE <= endedAt) return;
    const text = `${name}: lost its position at ${ms(endedAt)}: ${describe(op)}`;
    this.violations.push({ rule: 'liveness', text });
  }

  private get resumedMs(): number {
    return this.options.resumedMs ?? RESUMED_MS;
  }

  /** Returns the request of a client that was attached during the whole period and could receive responses. */
  private waiting({ name, token }: Wait, from: number, to: number): OpRecord | undefined {
    const ops = this.requestsBefore(name, token, to);
    if (ops.some(({ copies, unheardAt }) => copies > 0 || unheardAt < to)) return undefined;
    return ops.find((op) => op.sentAt <= from && op.endedAt >= to && this.goneAt(op) >= to);
  }

  private requestsBefore(name: string, token: string, at: number): OpRecord[] {
    return (this.requests.get(`${name} ${token}`) ?? []).filter(({ sentAt }) => sentAt <= at);
  }

  /** When the client stopped waiting, or could no longer receive responses. */
  private goneAt({ wire, cancelledAt }: OpRecord): number {
    if (wire === 0) return -Infinity;
    return Math.min(cancelledAt, this.history.closedAt.get(wire) ?? Infinity);
  }
}

function add<T>(map: Map<string, T[]>, key: string, value: T): void {
  const values = map.get(key);
  if (values === undefined) map.set(key, [value]);
  else values.push(value);
}

function ms(at: number): string {
  return at.toFixed(1);
}
