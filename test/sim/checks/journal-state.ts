/**
 * Rebuilds the locks of a store from its journals, effect by effect: holders,
 * waiters in order, and lock delays. Reports each effect that breaks a rule:
 *
 *   exclusion  one exclusive holder; shared ones only with each other; of a
 *              semaphore at most its limit of permits; only an exclusive claim is downgraded
 *   queue      no grant before an earlier waiter that conflicts with it
 *   delay      no grant during a lock delay
 *   durability an effect refers to something that exists
 */
import type { Rule } from './history.ts';
import type { JournalEffect, JournalRow } from '../../lock/journal/documented-reader.ts';

export interface Grant {
  readonly name: string;
  readonly token: string;
  readonly fencingToken: number;
  readonly mode: number;
  readonly grantedAt: number;
  /** The term that granted the claim, and since when that term had owned the slot. */
  readonly by: string;
  readonly bySince: number;
  /** The queue entry from which the claim was granted. */
  readonly wait: Wait | undefined;
  /** The longest TTL that the claim ever had. */
  ttlMs: number;
  /** When the slot was last taken over without a handover. Every TTL starts again then. */
  takenOverAt: number;
  endedAt: number;
  /** The slot had one owner from the grant to the end. */
  isEndedByGrantor?: boolean;
  reason: 'released' | 'expired' | 'forced' | 'session' | '';
}

/** An entry in a queue. */
export interface Wait {
  readonly name: string;
  readonly token: string;
  readonly number: number;
  readonly queuedAt: number;
  endedAt: number;
  end: 'granted' | 'released' | 'cancelled' | 'timed out' | 'lost' | 'session' | '';
}

/** A period in which the first waiter of a queue could have had the lock. */
export interface Idle {
  readonly wait: Wait;
  readonly from: number;
  to: number;
  /** When the last owner got the slot. From then on, waiters have a grace period to come back. */
  graceFrom: number;
}

/** The term that wrote an effect, and when. */
export interface Writer {
  readonly at: number;
  readonly term: string;
  readonly since: number;
}

interface Row extends Pick<
  JournalRow,
  'name' | 'token' | 'limit' | 'permits' | 'lockDelayMs' | 'stub' | 'batch'
> {
  readonly lock: Lock;
  mode: number;
  number: number;
  grant: Grant | undefined;
  readonly wait: Wait | undefined;
  ttlMs: number;
}

interface Lock {
  readonly slot: number;
  readonly holders: Set<Row>;
  readonly waiters: Set<Row>;
  delay: { readonly number: number; readonly ms: number; readonly since: number } | undefined;
  idle: Idle | undefined;
}

const EXCLUSIVE = 0;
const SHARED = 1;
const SEMAPHORE = 2;

const END_REASONS = ['', 'released', 'expired', 'forced', 'session'] as const;
const WITHDRAWALS = ['', 'released', 'cancelled', 'timed out', 'lost'] as const;

export class JournalState {
  readonly grants: Grant[] = [];
  readonly waits: Wait[] = [];
  readonly idles: Idle[] = [];
  /** Sessions and their stubs in the slots, and when each was closed. */
  readonly stubs: { readonly of: string; closedAt: number }[] = [];
  /** Lock delays that have ended: the shortest time that they should last, and how long they lasted. */
  readonly delays: { readonly name: string; readonly ms: number; readonly lastedMs: number }[] = [];
  private readonly complain: (rule: Rule, text: string) => void;
  /** By slot and hash. The names in a run have different hashes. */
  private readonly locks = new Map<string, Lock>();
  /** By slot and number. */
  private readonly rows = new Map<string, Row>();
  /** The open entries of `stubs`, by slot and number. */
  private readonly openStubs = new Map<string, JournalState['stubs'][number]>();
  /** The stubs of confirmed batches, by slot and number. */
  private readonly confirmed = new Set<string>();

  constructor(complain: (rule: Rule, text: string) => void) {
    this.complain = complain;
  }

  /** The slot has a new owner. Without a handover, every TTL starts again. */
  takenOver(slot: number, at: number, isHandover: boolean): void {
    for (const lock of this.locks.values()) {
      if (lock.slot !== slot) continue;
      if (lock.idle !== undefined) lock.idle.graceFrom = at;
      if (!isHandover) for (const { grant } of lock.holders) grant!.takenOverAt = at;
    }
  }

  /** Everything in the slot is lost. */
  lose(slot: number, at: number): void {
    for (const [key, lock] of this.locks) {
      if (lock.slot !== slot) continue;
      for (const { grant } of lock.holders) grant!.endedAt = at;
      for (const { wait } of lock.waiters) Object.assign(wait!, { end: 'lost', endedAt: at });
      if (lock.idle !== undefined) lock.idle.to = at;
      this.locks.delete(key);
    }
    for (const key of this.rows.keys()) if (key.startsWith(`${slot} `)) this.rows.delete(key);
    for (const [key, stub] of this.openStubs) {
      if (!key.startsWith(`${slot} `)) continue;
      stub.closedAt = at;
      this.openStubs.delete(key);
    }
  }

  /** Waits that are still in a queue. */
  get waiting(): readonly Wait[] {
    return this.waits.filter(({ end }) => end === '');
  }

  apply(effect: JournalEffect, by: Writer): void {
    const { slot, number, of } = effect;
    const key = `${slot} ${of}`;
    switch (effect.kind) {
      case 'granted':
        return this.granted(effect, by);
      case 'queued':
        return this.queued(effect, by);
      case 'opened':
        this.openStubs.set(key, { of: `${effect.name} in slot ${slot}`, closedAt: Infinity });
        this.stubs.push(this.openStubs.get(key)!);
        return;
      case 'raised':
      case 'forgotten':
        return;
      case 'closed':
        return this.closed(effect, by);
      case 'confirmed':
        this.confirmed.add(key);
        return this.endStub(effect, by);
      case 'jobs':
        return;
      case 'joined':
        if (!this.openStubs.has(key)) this.lacks(effect);
        return;
    }
    const row = this.rows.get(key);
    if (effect.kind === 'renewed' || effect.kind === 'adopted') {
      if (row !== undefined) this.renewed(row, effect.ttlMs);
      else if (!this.openStubs.has(key)) this.lacks(effect);
      return;
    }
    if (effect.kind === 'ended' && this.endDelay(effect, by)) return;
    const isWaiter = row?.grant === undefined;
    const isAboutWaiter = effect.kind === 'promoted' || effect.kind === 'withdrawn';
    if (row === undefined || isWaiter !== isAboutWaiter) return this.lacks(effect);
    if (effect.kind === 'promoted') this.promoted(row, number, by);
    else if (effect.kind === 'withdrawn') this.withdrawn(row, WITHDRAWALS[effect.reason], by);
    else if (effect.kind === 'downgraded') this.downgraded(row);
    else if (effect.kind === 'cleared') this.cleared(row, effect.onlyOne, by);
    else this.endHolder(row, END_REASONS[effect.reason], by);
    this.look(row.lock, by.at);
  }

  /** Called at the end of the run. */
  finish(at: number): void {
    for (const { idle } of this.locks.values()) if (idle !== undefined) idle.to = at;
  }

  private lacks({ kind, slot, number, of }: JournalEffect): void {
    this.complain('durability', `${kind} (${number}) of slot ${slot} names ${of}, which is not there`);
  }

  private lockOf({ slot, hash }: JournalEffect): Lock {
    const key = `${slot} ${hash}`;
    let lock = this.locks.get(key);
    if (lock === undefined) {
      lock = { slot, holders: new Set(), waiters: new Set(), delay: undefined, idle: undefined };
      this.locks.set(key, lock);
    }
    return lock;
  }

  private newRow(effect: JournalEffect & JournalRow, wait: Wait | undefined): Row {
    const { name, token, mode, limit, permits, lockDelayMs, stub, batch, ttlMs, number, slot } = effect;
    for (const boundTo of [stub, batch])
      if (boundTo !== 0 && !this.openStubs.has(`${slot} ${boundTo}`)) this.lacks({ ...effect, of: boundTo });
    const lock = this.lockOf(effect);
    const fields = { name, token, mode, limit, permits, lockDelayMs, stub, batch, ttlMs };
    const row: Row = { ...fields, lock, number, grant: undefined, wait };
    this.rows.set(`${slot} ${number}`, row);
    for (const other of [...lock.holders, ...lock.waiters])
      if ((other.mode === SEMAPHORE) !== (mode === SEMAPHORE) || other.limit !== limit) {
        this.complain('exclusion', `${name}: ${number} came in another mode than ${other.number}`);
        break;
      }
    return row;
  }

  private granted(effect: JournalEffect & { kind: 'granted' | 'queued' } & JournalRow, by: Writer): void {
    const row = this.newRow(effect, undefined);
    this.hold(row, row.lock.waiters, by);
    this.look(row.lock, by.at);
  }

  private queued(effect: JournalEffect & { kind: 'granted' | 'queued' } & JournalRow, by: Writer): void {
    const { name, token, number } = effect;
    const wait: Wait = { name, token, number, queuedAt: by.at, endedAt: Infinity, end: '' };
    this.waits.push(wait);
    const row = this.newRow(effect, wait);
    row.lock.waiters.add(row);
    this.look(row.lock, by.at);
  }

  private promoted(row: Row, number: number, by: Writer): void {
    const { lock } = row;
    const ahead = [...lock.waiters];
    lock.waiters.delete(row);
    row.wait!.end = 'granted';
    row.wait!.endedAt = by.at;
    this.rows.delete(`${lock.slot} ${row.number}`);
    row.number = number;
    this.rows.set(`${lock.slot} ${number}`, row);
    this.hold(row, ahead.slice(0, ahead.indexOf(row)), by);
  }

  /** `ahead`: the earlier waiters, in order. */
  private hold(row: Row, ahead: Iterable<Row>, by: Writer): void {
    const { lock, name, number } = row;
    if (!isBeside(row, lock.holders)) {
      const held = [...lock.holders].map((holder) => holder.number).join(', ');
      this.complain('exclusion', `${name} was granted (${number}) while claim ${held} held it`);
    }
    if (lock.delay !== undefined)
      this.complain('delay', `${name} was granted (${number}) during the delay of ${lock.delay.number}`);
    let permits = permitsOf(lock.holders) + row.permits;
    for (const waiter of ahead) {
      permits += waiter.permits;
      const mayGo =
        row.mode === SEMAPHORE ? permits <= row.limit : row.mode === SHARED && waiter.mode === SHARED;
      if (mayGo) continue;
      const text = `${name} was granted to ${row.wait?.number ?? 'a non-waiting acquire'} (${number}) before ${waiter.number}, which had waited for longer`;
      this.complain('queue', text);
      break;
    }
    const { token, mode, ttlMs, wait } = row;
    row.grant = {
      name,
      token,
      mode,
      fencingToken: number,
      grantedAt: by.at,
      by: by.term,
      bySince: by.since,
      wait,
      ttlMs,
      takenOverAt: -Infinity,
      endedAt: Infinity,
      reason: '',
    };
    lock.holders.add(row);
    this.grants.push(row.grant);
  }

  private renewed(row: Row, ttlMs: number): void {
    row.ttlMs = ttlMs;
    if (row.grant !== undefined) row.grant.ttlMs = Math.max(row.grant.ttlMs, ttlMs);
  }

  private downgraded(row: Row): void {
    if (row.mode === EXCLUSIVE) row.mode = SHARED;
    else this.complain('exclusion', `${row.name}: ${row.number} was downgraded, but was not exclusive`);
  }

  private withdrawn(row: Row, end: Wait['end'], by: Writer): void {
    const { lock } = row;
    row.wait!.end = end;
    row.wait!.endedAt = by.at;
    lock.waiters.delete(row);
    this.rows.delete(`${lock.slot} ${row.number}`);
  }

  private cleared(row: Row, onlyOne: boolean, by: Writer): void {
    for (const holder of onlyOne ? [row] : [...row.lock.holders]) this.endHolder(holder, 'forced', by);
  }

  private endHolder(row: Row, reason: Grant['reason'], { at, since }: Writer): void {
    const { lock, number, lockDelayMs } = row;
    row.grant!.endedAt = at;
    row.grant!.reason = reason;
    row.grant!.isEndedByGrantor = since === row.grant!.bySince;
    lock.holders.delete(row);
    this.rows.delete(`${lock.slot} ${number}`);
    // Nobody has relied on a claim whose batch was never confirmed.
    if (row.batch !== 0 && !this.confirmed.has(`${lock.slot} ${row.batch}`)) return;
    if (lockDelayMs > 0 && reason !== 'released') lock.delay = { number, ms: lockDelayMs, since: at };
  }

  private endStub(effect: JournalEffect, by: Writer): void {
    const stub = this.openStubs.get(`${effect.slot} ${effect.of}`);
    if (stub === undefined) return this.lacks(effect);
    stub.closedAt = by.at;
    this.openStubs.delete(`${effect.slot} ${effect.of}`);
  }

  private closed(effect: JournalEffect, by: Writer): void {
    const { slot, of } = effect;
    this.endStub(effect, by);
    for (const row of [...this.rows.values()]) {
      if (row.lock.slot !== slot || (row.stub !== of && row.batch !== of)) continue;
      if (row.grant === undefined) this.withdrawn(row, 'session', by);
      else this.endHolder(row, 'session', by);
      this.look(row.lock, by.at);
    }
  }

  /** Returns false if the effect is not about a lock delay. */
  private endDelay(effect: JournalEffect, by: Writer): boolean {
    const lock = this.lockOf(effect);
    const { delay } = lock;
    if (delay?.number !== effect.of) return false;
    lock.delay = undefined;
    this.delays.push({ name: `slot ${lock.slot}`, ms: delay.ms, lastedMs: by.at - delay.since });
    this.look(lock, by.at);
    return true;
  }

  /** Records whether the first waiter of the queue could get the lock now. */
  private look(lock: Lock, at: number): void {
    const { idle } = lock;
    const [first] = lock.waiters;
    const wait =
      first !== undefined && lock.delay === undefined && isBeside(first, lock.holders)
        ? first.wait
        : undefined;
    if (idle?.wait === wait) return;
    if (idle !== undefined) idle.to = at;
    lock.idle = wait === undefined ? undefined : { wait, from: at, to: Infinity, graceFrom: at };
    if (lock.idle !== undefined) this.idles.push(lock.idle);
  }
}

/** Whether the row may hold the lock together with these holders. */
function isBeside({ mode, limit, permits }: Row, holders: ReadonlySet<Row>): boolean {
  if (holders.size === 0) return true;
  if (mode === EXCLUSIVE) return false;
  const [one] = holders;
  if (mode === SHARED) return one.mode === SHARED;
  return one.mode === SEMAPHORE && one.limit === limit && permitsOf(holders) + permits <= limit;
}

function permitsOf(holders: ReadonlySet<Row>): number {
  return [...holders].reduce((sum, { permits }) => sum + permits, 0);
}
