/**
 * Checks what must never happen, whatever the rules of the machine are. It uses only
 * the journal and the times that clients were promised.
 */
import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import {
  type ClaimDescription,
  describeEntry,
  type EffectDescription,
} from '../../../src/lock/journal/dump.ts';
import { fingerprintText } from '../../../src/lock/table/ended-tokens.ts';
import { drive, richHistory, type Step } from './histories.ts';
import { isOpenTo } from './rows.ts';
import { hashOf, type OpWords, tokenBytes } from '../op-words.ts';
import { SlotRig } from '../slot-rig.ts';
import { rowsOf } from '../slot-state.ts';

interface Member {
  claim: ClaimDescription;
  readonly lock: Lock;
  pending: boolean;
  /** The waiter's client was reported silent, and has not sent its wait again. */
  isSilent?: boolean;
}

class Lock {
  readonly holders = new Map<number, Member>();
  readonly waiters = new Map<number, Member>();
  /** Nobody may get the lock before this time. */
  closedUntil = 0;

  /** Checks the claim against the holders, and against the responsive waiters that came before `number`. */
  mayBeHeld(claim: ClaimDescription, number: number): boolean {
    const holders = [...this.holders.values()];
    const ahead = [...this.waiters].flatMap(([other, member]) =>
      other < number && !member.isSilent ? member : [],
    );
    const modes = [...holders, ...ahead].map((member) => member.claim.mode ?? 'exclusive');
    if (claim.mode === 'shared') return modes.every((mode) => mode === 'shared');
    if (claim.mode !== 'semaphore') return modes.length === 0;
    const taken = [...holders, ...ahead].reduce((sum, member) => sum + (member.claim.permits ?? 1), 0);
    return modes.every((mode) => mode === 'semaphore') && taken + (claim.permits ?? 1) <= claim.limit!;
  }
}

const RUNS = Math.ceil(Number(process.env['HOLDFAST_MODEL_RUNS'] ?? 1_500) / 3);

function fingerprintOf({ name, token }: OpWords): string {
  const bytes = tokenBytes(token!);
  return fingerprintText(hashOf(name), bytes, 0, bytes.length);
}

/** Reads the journal while the machine writes it. */
class Watch {
  readonly rig = new SlotRig();
  private readonly locks = new Map<string, Lock>();
  /** Number of the claim → until when its client may trust it, by the latest response. */
  private readonly promises = new Map<number, number>();
  private seen = 0;
  private highest = 0;
  granted = 0;

  step(step: Step): void {
    const { rig } = this;
    if (step.do === 'op') this.trackSilence(step.op, rig.run(step.op).code);
    else drive(rig, step);
    if (step.do === 'land') {
      // No client knows of a pending claim.
      for (const { fencingToken, promisedUntil, batch } of rowsOf(rig.slot))
        if (batch === 0)
          this.promises.set(fencingToken, Math.max(promisedUntil, this.promises.get(fencingToken) ?? 0));
    }
    rig.seal();
    for (; this.seen < rig.entries.length; this.seen++) {
      for (const effect of describeEntry(rig.entries[this.seen]))
        this.look(effect, step.do === 'op' ? step.op : undefined);
    }
  }

  /** Silence is not in the journal, so it follows from the ops that were accepted. */
  private trackSilence(op: OpWords, code: string): void {
    if (code || (op.kind !== 'cancel' && op.kind !== 'acquire')) return;
    const lock = this.locks.get(op.name.includes('\0') ? op.name : `\0${op.name}`);
    for (const member of lock?.waiters.values() ?? [])
      if (member.claim.tokenFingerprint === fingerprintOf(op))
        member.isSilent = op.flags?.includes('silent') ?? false;
  }

  private look(effect: EffectDescription, op: OpWords | undefined): void {
    expect(effect.number).toBe(++this.highest);
    switch (effect.effect) {
      case 'granted':
      case 'queued': {
        const member: Member = {
          claim: effect,
          lock: this.lockOf(effect),
          pending: effect.batch !== undefined,
        };
        this.expectOnlyOneOf(member);
        if (effect.effect === 'granted') this.hold(effect.number, member, effect.number);
        else member.lock.waiters.set(effect.number, member);
        return;
      }
      case 'promoted': {
        const member = this.find(effect.fencingToken)!;
        member.lock.waiters.delete(effect.fencingToken);
        this.hold(effect.number, member, effect.fencingToken);
        return;
      }
      case 'renewed':
        this.expectToken(this.find(effect.fencingToken), op);
        return;
      case 'downgraded':
        return this.downgraded(this.find(effect.fencingToken)!, op);
      case 'withdrawn':
        this.find(effect.fencingToken)!.lock.waiters.delete(effect.fencingToken);
        return;
      case 'ended':
        return this.ended(effect.fencingToken, effect.reason, op);
      case 'cleared':
        return this.cleared(effect.fencingToken, effect.all);
      case 'closed':
        return this.closed(effect.fencingToken, effect.reason);
      case 'confirmed':
        for (const member of this.members())
          if (member.claim.batch === effect.fencingToken) member.pending = false;
        return;
      default:
    }
  }

  /**
   * Checks that there is at most one exclusive holder or N permits of a semaphore taken,
   * and never both; that nobody is overtaken; and that no lock delay is cut short.
   */
  private hold(number: number, member: Member, place: number): void {
    const { lock, claim } = member;
    expect(lock.mayBeHeld(claim, place)).toBe(true);
    expect(this.rig.now).toBeGreaterThanOrEqual(lock.closedUntil);
    for (const other of lock.holders.keys()) expect(number).toBeGreaterThan(other);
    lock.holders.set(number, member);
    this.granted++;
  }

  private downgraded(member: Member, op: OpWords | undefined): void {
    expect([op?.kind, member.claim.mode, member.pending]).toEqual(['downgrade', undefined, false]);
    expect([...member.lock.holders.values()]).toEqual([member]);
    this.expectToken(member, op);
    member.claim = { ...member.claim, mode: 'shared' };
  }

  private ended(number: number, reason: string, op: OpWords | undefined): void {
    const member = this.find(number);
    // It was a lock delay that ended.
    if (member === undefined) return;
    if (reason === 'released') {
      expect(op?.kind).toBe('release');
      this.expectToken(member, op);
    } else {
      expect(this.rig.now).toBeGreaterThanOrEqual(this.promises.get(number) ?? 0);
    }
    this.free(number, member, reason !== 'released');
  }

  private cleared(number: number, all: boolean): void {
    const { lock } = this.find(number)!;
    for (const [holder, member] of lock.holders)
      if (all ? !member.pending : holder === number) this.free(holder, member, true);
  }

  private closed(stub: number, reason: string): void {
    if (reason === 'expired') expect(this.rig.now).toBeGreaterThanOrEqual(this.promises.get(stub) ?? 0);
    for (const lock of this.locks.values()) {
      for (const [number, member] of lock.holders)
        if (member.claim.session === stub || (member.pending && member.claim.batch === stub))
          this.free(number, member, !member.pending);
      for (const [number, member] of lock.waiters)
        if (member.claim.session === stub) lock.waiters.delete(number);
    }
  }

  private free(number: number, member: Member, mayDelay: boolean): void {
    const { lock, claim } = member;
    lock.holders.delete(number);
    if (mayDelay)
      lock.closedUntil = Math.max(
        lock.closedUntil,
        claim.lockDelayMs === undefined ? 0 : this.rig.now + claim.lockDelayMs,
      );
  }

  /** A retried request has only one effect: two claims on a lock never have the same token. */
  private expectOnlyOneOf(member: Member): void {
    const { lock, claim } = member;
    for (const other of [...lock.holders.values(), ...lock.waiters.values()])
      expect(other.claim.tokenFingerprint).not.toBe(claim.tokenFingerprint);
  }

  private expectToken(member: Member | undefined, op: OpWords | undefined): void {
    // Stubs are renewed without a token.
    if (member === undefined || op === undefined || op.kind === 'stubRenew') return;
    expect(member.claim.tokenFingerprint).toBe(fingerprintOf(op));
    expect(isOpenTo(member.claim, op)).toBe(true);
  }

  private members(): Member[] {
    return [...this.locks.values()].flatMap((lock) => [...lock.holders.values(), ...lock.waiters.values()]);
  }

  private find(number: number): Member | undefined {
    for (const lock of this.locks.values()) {
      const member = lock.holders.get(number) ?? lock.waiters.get(number);
      if (member !== undefined) return member;
    }
    return undefined;
  }

  private lockOf({ name, namespace = '' }: ClaimDescription): Lock {
    const key = `${namespace}\0${name}`;
    let lock = this.locks.get(key);
    if (lock === undefined) this.locks.set(key, (lock = new Lock()));
    return lock;
  }
}

const PASSES_A_SILENT_WAITER = (
  [
    { kind: 'acquire', name: 'a', token: 'holder' },
    { kind: 'acquire', name: 'a', token: 'first', waitMs: 60_000 },
    { kind: 'cancel', name: 'a', token: 'first', flags: ['silent'] },
    { kind: 'acquire', name: 'a', token: 'second', waitMs: 60_000 },
    { kind: 'release', name: 'a', token: 'holder' },
  ] satisfies OpWords[]
).map((op): Step => ({ do: 'op', op }));

it('in no history does a lock have a forbidden holder, or lose a holder that may still rely on it', async () => {
  let granted = 0;
  await fc.assert(
    fc.property(richHistory(true), (steps) => {
      const watch = new Watch();
      for (const step of steps) watch.step(step);
      granted += watch.granted;
    }),
    { numRuns: RUNS, examples: [[PASSES_A_SILENT_WAITER]] },
  );
  // The histories must contain enough grants for a meaningful test.
  expect(granted).toBeGreaterThan(RUNS);
});
