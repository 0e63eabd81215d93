/** The data of the reference model. It uses no code from src/lock. */
import type { OpWords } from '../op-words.ts';

/** A session, or the stub of a session or batch in a slot. */
export interface Stub {
  readonly key: string;
  readonly of: 'session' | 'stub' | 'batch';
  readonly number: number;
  readonly principal: string;
  ttlMs: number;
  times: Times;
  /** For a session: slot → active. */
  readonly slots: Map<number, boolean>;
  over: boolean;
}

export interface Times {
  promisedUntil: number;
  freeAt: number;
  /** Grants and renewals that are not committed yet. */
  away: number;
}

export interface Attachment {
  readonly connection: number;
  readonly attempt: number;
  readonly events: boolean;
}

/** A holder or a waiter. */
export interface Member {
  /** The acquire. A downgrade changes its mode. */
  op: OpWords;
  readonly name: string;
  readonly token: string;
  readonly session: Stub | undefined;
  batch: Stub | undefined;
  number: number;
  ttlMs: number;
  metadata: string;
  readonly times: Times;
  listening: boolean;
  /** For a waiter: when its wait ends. */
  until: number;
  attached: Attachment | undefined;
  isSilent: boolean;
}

export class Lock {
  holders: Member[] = [];
  waiters: Member[] = [];
  delay: { number: number; until: number; ttlMs: number } | undefined;

  get members(): Member[] {
    return [...this.holders, ...this.waiters];
  }
  /** The member whose mode and limit apply: the oldest one. */
  get rule(): Member | undefined {
    return this.members[0];
  }
  /** The holders that everybody may see. */
  get shown(): Member[] {
    return this.holders.filter((holder) => holder.batch === undefined);
  }
}

export const modeOf = (op: OpWords): string => op.mode ?? 'exclusive';
export const limitOf = (op: OpWords): number => op.limit ?? 0;
export const permitsOf = (op: OpWords): number => op.permits ?? 1;

export function newTimes(): Times {
  return { promisedUntil: 0, freeAt: Infinity, away: 1 };
}

/** The object with the times of a holder: its batch, its session, or the holder itself. */
export function clockOf(holder: Member): Times {
  return holder.batch?.times ?? holder.session?.times ?? holder.times;
}

/**
 * Whether `op` may get the lock now, together with the current holders and without
 * overtaking anybody. `before` are the waiters before it.
 */
export function mayHave(op: OpWords, lock: Lock, before: readonly Member[]): boolean {
  const ahead = before.filter((waiter) => !waiter.isSilent);
  const mode = modeOf(op);
  if (lock.delay !== undefined) return false;
  if (mode === 'exclusive') return lock.holders.length === 0 && ahead.length === 0;
  // Waiters without a client may still come back and get the lock first. A waiter
  // with a client would already have been granted the lock if that were possible.
  if (ahead.some((waiter) => waiter.attached !== undefined)) return false;
  if (mode === 'shared') {
    const others = [...lock.holders, ...ahead];
    return others.every((other) => modeOf(other.op) === 'shared');
  }
  const taken = [...lock.holders, ...ahead].reduce((sum, other) => sum + permitsOf(other.op), 0);
  return taken + permitsOf(op) <= limitOf(op);
}

/** Only two different principals exclude each other. */
export function isOpenTo(row: { readonly principal?: string }, op: { readonly principal?: string }): boolean {
  return !row.principal || !op.principal || row.principal === op.principal;
}
