/**
 * Checks the writes of the stores, in the order in which they were applied:
 *
 *   one home    a slot has a record in one store at most. It leaves a store in one write
 *               by its owner, which names the destination, and arrives there once.
 *               A store that has lost everything gets the slots back that no other store has
 *   one owner   only the term in a slot's record writes effects for the slot, and
 *               only while the term's key exists. The owner changes only when the
 *               key of the last owner is gone, or by its own commit, which names
 *               the next owner: no other term owns the slot while that one lives.
 *               Journals and effects have no gaps
 *   exclusion   holders and waiters are compatible (journal-state.ts)
 *   durability  whatever a response acknowledged was written first
 *   audit trail each commit has audit records for exactly its effects
 *   access      a claim or session is stored with its owner and its client's principal
 *   repeat      a token is granted once, unless its client wrongly said "sent once"
 *   rejected    a rejected request was not written, not even later
 *   orphan      an aborted acquire leaves no claim (features/abort-audit.ts)
 *   freed early no claim expires while its client was promised more time
 *   freed late  without faults, a claim expires soon after its TTL. A handover
 *               does not restart the TTL, and no session outlives its client
 *               for long
 *   delay       without faults, a lock delay is as long as requested
 */
import { Buffer } from 'node:buffer';
import { checkAborts } from '../features/abort-audit.ts';
import { checkEarlyReleases } from '../features/early-audit.ts';
import type { AuditOptions } from './audit-options.ts';
import { describe } from './checker.ts';
import {
  type Claim,
  type History,
  type OpRecord,
  type Rule,
  SIDE_PREFIX,
  type Violation,
} from './history.ts';
import { readJournalEntry, type JournalEffect } from '../../lock/journal/documented-reader.ts';
import { type Grant, JournalState } from './journal-state.ts';
import { type Applied, LOSS, type ModelStore } from '../world/model-store.ts';
import { readTrail } from '../../../src/lock/journal/trail.ts';
import { decodeClusterRecord, SLOT_PREFIX } from '../../../src/storage/slots/records.ts';
import { AGEING } from '../features/wraparound.ts';
import type { Callers } from '../features/callers.ts';
import { tokenHex } from '../actors/request.ts';
import { checkWaits, type OwnersOf } from './waits-audit.ts';
import { checkEvents, checkListings } from './reports-audit.ts';

/** The parts of a store that the audit needs. */
export type AuditedStore = Pick<ModelStore, 'name' | 'log'>;

interface Ownership {
  readonly owner: string | null;
  readonly next: string | null;
}

/** What the old store says about a slot that has left it. */
interface Move {
  readonly epoch: number;
  readonly shard: string;
  readonly term: string;
}

function describeOwner({ owner, next }: Ownership): string {
  return owner ?? (next === null ? 'nobody' : `nobody, for ${next}`);
}

/**
 * Time from the end of a TTL until the claim is gone: safety margins, ticks, a
 * commit, and perhaps a handover of the slot.
 */
const FREED_MS = 600;
/** Every profile remembers ended tokens for longer than this. */
const REMEMBERED_MS = 2_000;
/** A lock delay counts from the decision, not from the commit. */
const DELAY_SLACK_MS = 60;

export function checkStores(
  stores: readonly AuditedStore[],
  history: History,
  options: AuditOptions,
): Violation[] {
  const { honestClocks, prompt } = options;
  const violations: Violation[] = [];
  const audit = new StoreAudit(violations, options.callers);
  const locks = audit.run(stores);
  const grants = new Map<string, Grant>();
  for (const grant of locks.grants) grants.set(`${grant.name} ${grant.fencingToken}`, grant);
  for (const op of history.ops) checkAcknowledged(op, grants, history, violations);
  checkRejected(grants, history, violations);
  for (const claim of history.claims.values()) if (honestClocks) checkPromise(claim, grants, violations);
  if (history.ops.length > 0) checkRevivals(locks.grants, options, violations);
  if (honestClocks) violations.push(...checkAborts(locks.grants, history));
  violations.push(...checkEarlyReleases(history));
  if (prompt) checkPrompt(grants, history, violations);
  if (prompt) checkDelays(locks.delays, violations);
  for (const { of, closedAt } of locks.stubs) {
    if (closedAt <= (options.restAt ?? Infinity)) continue;
    violations.push({
      rule: 'freed late',
      text: `session ${JSON.stringify(of)} ended at ${closedAt.toFixed(1)}`,
    });
  }
  checkWaits(locks.waits, locks.idles, [...grants.values()], history, options, violations, audit.ownersOf);
  return [...violations, ...checkEvents(locks, history, options), ...checkListings(grants, history, options)];
}

/** The writes of all stores, in the order in which they were applied. */
export function writesOf(stores: readonly AuditedStore[]): { name: string; applied: Applied }[] {
  return stores
    .flatMap(({ name, log }) => log.map((applied) => ({ name, applied })))
    .sort((a, b) => a.applied.at - b.applied.at);
}

class StoreAudit {
  private readonly violations: Violation[];
  private readonly terms = new Map<string, { readonly store: string; seq: number }>();
  /** The store that has the slot's record. */
  private readonly homes = new Map<number, string>();
  /** Slots between two stores. */
  private readonly moving = new Map<number, Move>();
  private readonly owners = new Map<number, Ownership & { since: number }>();
  /** Every write of a slot record, oldest first. */
  private readonly records: { slot: number; owner: string | null; at: number }[] = [];
  private readonly slotOfName = new Map<string, number>();
  private readonly counters = new Map<number, number>();
  /** Stores that have lost everything, each with the slots that have been recreated there so far. */
  private readonly lost = new Map<string, Set<number>>();
  /**
   * The lost stores that have been halted. Before the halt a term may begin in a lost store, which is
   * harmless: it has no slots, and the halt ends it.
   */
  private readonly halted = new Set<string>();
  /** Slots that were recreated or aged, and have no effect yet. */
  private readonly raised = new Set<number>();
  private readonly locks: JournalState;
  private readonly callers: Callers | undefined;
  private store = '';
  private applied: Applied | undefined;

  constructor(violations: Violation[], callers: Callers | undefined) {
    this.callers = callers;
    this.violations = violations;
    this.locks = new JournalState((rule, text) => this.violate(rule, this.applied!, text));
  }

  run(stores: readonly AuditedStore[]): JournalState {
    for (const { name, applied } of writesOf(stores)) {
      this.store = name;
      this.apply(applied);
    }
    this.locks.finish(this.applied?.at ?? 0);
    return this.locks;
  }

  readonly ownersOf: OwnersOf = (name, from, to) => {
    const writes = this.records.filter(({ slot, at }) => slot === this.slotOfName.get(name) && at <= to);
    return writes.filter((_, i) => (writes[i + 1]?.at ?? to) >= from).flatMap(({ owner }) => owner ?? []);
  };

  private apply(applied: Applied): void {
    this.applied = applied;
    if (applied.by === LOSS) return this.lose();
    const made = this.lost.get(this.store);
    if (made !== undefined) return this.replace(made, applied);
    this.trail(applied);
    // A slot that comes from another store may have its first effects in the same write.
    const comes = ({ key, value }: Applied['changes'][number]): boolean =>
      value !== undefined &&
      key.startsWith(SLOT_PREFIX) &&
      this.homes.get(Number(key.slice(SLOT_PREFIX.length))) !== this.store;
    const coming = new Set(applied.changes.filter(comes));
    for (const { key, value } of new Set([...coming, ...applied.changes])) {
      const [, kind, id, seq] = key.split('/');
      if (applied.by === AGEING) this.raised.add(Number(id));
      if (kind === 'term') this.term(id, value);
      if (kind === 'slot' && value !== undefined) this.slot(Number(id), value, applied);
      if (kind === 'slot' && value === undefined) this.leave(Number(id), applied);
      // Entry 0 is written when the term begins, and has no effects.
      if (kind === 'journal' && value !== undefined && Number(seq) > 0)
        this.entry(id, Number(seq), value, applied);
    }
  }

  private lose(): void {
    for (const [slot, home] of this.homes) if (home === this.store) this.homes.delete(slot);
    for (const [term, { store }] of this.terms) if (store === this.store) this.terms.delete(term);
    this.lost.set(this.store, new Set());
    this.halted.delete(this.store);
  }

  /**
   * No term serves the store until its cluster record says that bootstrap is complete. Its slots are then
   * empty.
   */
  private replace(made: Set<number>, applied: Applied): void {
    for (const { key, value } of applied.changes) {
      const [, kind, id, seq] = key.split('/');
      if (kind === 'slot' && value === undefined) made.delete(Number(id));
      else if (kind === 'slot') made.add(Number(id));
      else if (kind === 'halted') this.halted.add(this.store);
      // Entry 0 is written with the record of a slot whose move to this store has finished.
      else if (
        (kind === 'journal' && Number(seq) > 0) ||
        (kind === 'term' && value !== undefined && this.halted.has(this.store))
      )
        this.violate('one owner', applied, `${key} was written while nobody may serve the store`);
      if (kind !== 'cluster' || !decodeClusterRecord(value!).born) continue;
      this.lost.delete(this.store);
      for (const slot of made) {
        const home = this.homes.get(slot);
        if (home !== undefined)
          this.violate('one home', applied, `slot ${slot} was recreated here, but is in ${home}`);
        this.homes.set(slot, this.store);
        this.moving.delete(slot);
        this.owners.delete(slot);
        this.raised.add(slot);
        this.locks.lose(slot, applied.at);
      }
    }
  }

  private trail(applied: Applied): void {
    const effects: string[] = [];
    const records = new Set<string>();
    for (const { key, value } of applied.changes) {
      const [, kind] = key.split('/');
      if (value === undefined) continue;
      if (kind === 'journal')
        for (const { slot, number } of readJournalEntry(value)) effects.push(`${slot}/${number}`);
      if (kind === 'trail') readTrail(value, ({ slot, number }) => records.add(`${slot}/${number}`));
    }
    if (effects.join() === [...records].join()) return;
    this.violate('audit trail', applied, `records of ${[...records].join()}, effects ${effects.join()}`);
  }

  private term(id: string, value: Uint8Array | undefined): void {
    if (value === undefined) this.terms.delete(id);
    else if (!this.terms.has(id)) this.terms.set(id, { store: this.store, seq: 0 });
  }

  /** The slot's record is deleted: the slot moves to another store, where only the named term may own it. */
  private leave(slot: number, applied: Applied): void {
    const id = String(slot).padStart(5, '0');
    const { owner = null } = this.owners.get(slot) ?? {};
    const moved = applied.changes.find(({ key }) => key === `holdfast/slot-moved/${id}`)?.value;
    const isOwn = applied.changes.some(({ key }) => key === `holdfast/term/${owner}`);
    if (moved === undefined || !isOwn)
      return this.violate(
        'one home',
        applied,
        `slot record ${slot} was deleted, but not by its owner ${owner}`,
      );
    const move = JSON.parse(Buffer.from(moved).toString()) as Move;
    this.homes.delete(slot);
    this.moving.set(slot, move);
    this.owners.set(slot, { owner: null, next: move.term, since: applied.at });
  }

  /** The slot has a record in this store, and had none before. */
  private enter(slot: number, epoch: number, applied: Applied): void {
    const home = this.homes.get(slot);
    const move = this.moving.get(slot);
    if (home !== undefined)
      this.violate('one home', applied, `slot ${slot} has a record here, and one in ${home}`);
    if (epoch > 1 && (move?.shard !== this.store || move.epoch !== epoch))
      this.violate('one home', applied, `slot ${slot} came with epoch ${epoch}, but nobody had sent it`);
    this.moving.delete(slot);
    this.homes.set(slot, this.store);
  }

  private slot(slot: number, value: Uint8Array, applied: Applied): void {
    const now = JSON.parse(Buffer.from(value).toString()) as Ownership & {
      epoch: number;
      segments?: unknown[];
    };
    if (this.homes.get(slot) !== this.store) this.enter(slot, now.epoch, applied);
    this.records.push({ slot, owner: now.owner, at: applied.at });
    const before = this.owners.get(slot) ?? { owner: null, next: null, since: 0 };
    this.owners.set(slot, { ...now, since: now.owner === before.owner ? before.since : applied.at });
    const text = `slot ${slot} went from ${describeOwner(before)} to ${describeOwner(now)}`;
    if (before.owner !== null && before.owner !== now.owner && this.terms.has(before.owner)) {
      const own = applied.changes.some(({ key }) => key === `holdfast/term/${before.owner}`);
      if (!own || now.owner !== null || now.next === null)
        this.violate('one owner', applied, `${text} while its owner lived`);
    }
    // A successor that shares a load also names `next`, but leaves the dead term's segments.
    const isDirect = before.owner === null && before.next === now.owner && (now.segments?.length ?? 0) < 2;
    if (now.owner !== null && now.owner !== before.owner) this.locks.takenOver(slot, applied.at, isDirect);
    if (before.owner === null && before.next !== null && this.terms.has(before.next)) {
      if (now.owner !== before.next)
        this.violate('one owner', applied, `${text} while the term that it was given to lived`);
    }
  }

  private entry(term: string, seq: number, value: Uint8Array, applied: Applied): void {
    const living = this.terms.get(term);
    if (living === undefined)
      return this.violate('one owner', applied, `term ${term} wrote entry ${seq} after its end`);
    if (seq !== living.seq + 1)
      this.violate('durability', applied, `term ${term}: entry ${seq} after ${living.seq}`);
    living.seq = seq;
    let effects: JournalEffect[];
    try {
      effects = readJournalEntry(value);
    } catch (error) {
      return this.violate('durability', applied, `entry ${term}/${seq} can't be read: ${String(error)}`);
    }
    for (const effect of effects) this.effect(term, this.withPlainName(effect, applied), applied);
  }

  private withPlainName(effect: JournalEffect, applied: Applied): JournalEffect {
    const { callers } = this;
    if (callers === undefined || !('owner' in effect)) return effect;
    const { owner, principal } = effect;
    const name = effect.kind === 'opened' ? effect.name : callers.nameOfKey(effect.name);
    // An owner begins with the name of its client. Stubs have none.
    if (owner !== '' && principal !== callers.identityOf(owner.split(':')[0], name).principal)
      this.violate('access', applied, `${JSON.stringify({ name, owner, principal })} has a wrong label`);
    return { ...effect, name };
  }

  private effect(term: string, effect: JournalEffect, applied: Applied): void {
    const { slot, number } = effect;
    const { owner, since } = this.owners.get(slot) ?? { owner: undefined, since: 0 };
    if (owner !== term) {
      this.violate(
        'one owner',
        applied,
        `term ${term} wrote effect ${number} of slot ${slot}, whose owner is ${String(owner)}`,
      );
    }
    const last = this.counters.get(slot) ?? 0;
    const isRaised = this.raised.delete(slot) && number > last;
    if (number !== last + 1 && !isRaised) {
      this.violate('durability', applied, `slot ${slot}: effect ${number} of term ${term} follows ${last}`);
    }
    this.counters.set(slot, effect.kind === 'raised' ? effect.to : number);
    if (effect.kind === 'granted') this.slotOfName.set(effect.name, slot);
    this.locks.apply(effect, { at: applied.at, term, since });
  }

  private violate(rule: Rule, { at, revision, by }: Applied, text: string): void {
    this.violations.push({
      rule,
      text: `${this.store} revision ${revision} by ${by} at ${at.toFixed(1)}: ${text}`,
    });
  }
}

/** A response that reports success must leave only after the change is written. */
function checkAcknowledged(
  op: OpRecord,
  grants: ReadonlyMap<string, Grant>,
  history: History,
  violations: Violation[],
): void {
  if (op.seen === undefined || op.seen.status >= 300) return;
  const claim = history.claims.get(op.token);
  if (claim === undefined || op.op === 'verify' || op.op === 'force') return;
  const fencingToken = op.op === 'release' ? claim.fencingToken : op.seen.fencingToken;
  // No client ever learned the fencing token of this claim, so it can't be found.
  if (fencingToken === 0) return;
  const grant = grants.get(`${op.name} ${fencingToken}`);
  if (grant === undefined || grant.grantedAt > op.endedAt || grant.token !== tokenHex(op.token)) {
    violations.push({
      rule: 'durability',
      text: `acknowledged before, or without, being written: ${describe(op)}`,
    });
  } else if (op.op === 'release' && (grant.reason !== 'released' || grant.endedAt > op.endedAt)) {
    violations.push({
      rule: 'durability',
      text: `released, but the journal does not say so: ${describe(op)}`,
    });
  }
}

/** Each grant and release must belong to a request that was sent and not rejected. */
function checkRejected(grants: ReadonlyMap<string, Grant>, history: History, violations: Violation[]): void {
  // Tests of single workers have no history of requests.
  if (history.ops.length === 0) return;
  const sent = new Map<string, OpRecord[]>();
  for (const op of history.ops) {
    if (op.op !== 'acquire' && op.op !== 'release') continue;
    const key = `${op.op} ${op.name} ${tokenHex(op.token)}`;
    const ops = sent.get(key);
    if (ops === undefined) sent.set(key, [op]);
    else ops.push(op);
  }
  const opsOf = (op: string, { name, token }: Grant) => sent.get(`${op} ${name} ${token}`) ?? [];
  const judge = (op: 'acquire' | 'release', grant: Grant, at: number): void => {
    const { name, fencingToken } = grant;
    const ops = opsOf(op, grant).filter(({ sentAt }) => sentAt <= at);
    if (ops.some(mayHaveWorked)) return;
    // A process releases what it acquired for a client that is gone.
    if (op === 'release' && opsOf('acquire', grant).some(({ wire }) => history.closedAt.has(wire))) return;
    const requests = ops.length === 0 ? 'no client had requested it' : ops.map(describe).join('; ');
    const text = `${name}: ${op} of claim ${fencingToken} was written at ${at.toFixed(1)}, but ${requests}`;
    violations.push({ rule: 'rejected', text });
  };
  for (const grant of grants.values()) {
    if (grant.name.startsWith(SIDE_PREFIX)) continue;
    judge('acquire', grant, grant.grantedAt);
    if (grant.reason === 'released') judge('release', grant, grant.endedAt);
  }
}

/** A request with a wait or a session may return 410 because its claim was granted and has already ended. */
function mayHaveWorked({ seen, copies, target }: OpRecord): boolean {
  if (seen === undefined || copies > 0 || seen.status < 300) return true;
  return seen.status === 410 && (target.waitMs > 0 || target.session !== '');
}

/** A late copy of an acquire may create a claim only after a careless release, and that claim must end. */
function checkRevivals(grants: readonly Grant[], options: AuditOptions, violations: Violation[]): void {
  const last = new Map<string, Grant>();
  for (const grant of grants) {
    const { name, token, fencingToken, endedAt } = grant;
    const before = last.get(token);
    last.set(token, grant);
    if (name.startsWith(SIDE_PREFIX)) {
      if (endedAt > (options.restAt ?? Infinity))
        violations.push({ rule: 'freed late', text: `${name}: claim ${fencingToken} has not ended` });
    } else if (
      before?.reason === 'released' &&
      options.honestClocks &&
      grant.grantedAt - before.endedAt < REMEMBERED_MS
    ) {
      const text = `${name}: claim ${fencingToken} has the token of the released claim ${before.fencingToken}`;
      violations.push({ rule: 'repeat', text });
    }
  }
}

function checkPromise(claim: Claim, grants: ReadonlyMap<string, Grant>, violations: Violation[]): void {
  const grant = grants.get(`${claim.name} ${claim.fencingToken}`);
  const isOver =
    grant?.reason === 'expired' || (grant?.reason === 'session' && grant.endedAt < claim.releaseSentAt);
  if (grant === undefined || !isOver || grant.endedAt >= claim.promisedUntil) return;
  const text =
    `${claim.name}: claim ${claim.owner} (${claim.fencingToken}) was ended at ${grant.endedAt.toFixed(1)}, ` +
    `promised until ${claim.promisedUntil.toFixed(1)}`;
  violations.push({ rule: 'freed early', text });
}

/** A renewal that does not change the TTL is not journaled, so this check uses the client's history. */
function checkPrompt(grants: ReadonlyMap<string, Grant>, history: History, violations: Violation[]): void {
  const renewedAt = new Map<string, number>();
  for (const op of history.ops) {
    if (op.op !== 'acquire' && op.op !== 'renew') continue;
    const token = tokenHex(op.token);
    const rejected = op.seen !== undefined && op.seen.status >= 300;
    if (!rejected) renewedAt.set(token, Math.max(op.endedAt, renewedAt.get(token) ?? 0));
  }
  for (const {
    name,
    token,
    fencingToken,
    grantedAt,
    takenOverAt,
    endedAt,
    reason,
    ttlMs,
  } of grants.values()) {
    if (reason !== 'expired') continue;
    const from = Math.max(grantedAt, takenOverAt, renewedAt.get(token) ?? 0);
    const lateMs = endedAt - from - ttlMs;
    if (lateMs <= FREED_MS) continue;
    const text = `${name}: claim ${fencingToken} had ${ttlMs} ms from ${from.toFixed(1)} and was ended ${lateMs.toFixed(0)} ms later`;
    violations.push({ rule: 'freed late', text });
  }
}

function checkDelays(delays: JournalState['delays'], violations: Violation[]): void {
  for (const { name, ms, lastedMs } of delays) {
    if (lastedMs >= ms - DELAY_SLACK_MS) continue;
    const text = `${name}: a delay of ${ms} ms was over after ${lastedMs.toFixed(0)} ms`;
    violations.push({ rule: 'delay', text });
  }
}
