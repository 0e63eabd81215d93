/** What the parts of the client that manage many locks need from one lock or session. */
import type { LossReason } from '../errors.ts';
import type { Lock, LockEvent } from './lock.ts';

export interface KeptLock extends Lock {
  /** When the lock has to act next. */
  readonly dueAt: number;
  /** The session of the lock, if it has one. */
  readonly session: KeptLock | undefined;
  /** Whether work runs under the lock in `using`, or its holder has ever checked for a loss. */
  readonly isInUse: boolean;
  /** Also true if it was detached. */
  readonly isReleased: boolean;
  /** False in a session, and after `maxHoldMs`. */
  readonly renewsItself: boolean;
  /** The TTL of the claim, or a shorter one that a late renewal may still set. */
  readonly trustedTtlMs: number;
  act(now: number): void;
  /** Renews the lock together with the next calls, if it renews itself. */
  renewSoon(): void;
  /** Limits the trust in the lock, because the service may set this TTL from now on. */
  expectTtl(ttlMs: number): void;
  /** Marks the lock as lost. Like `act` and `emit`, it calls no listener. */
  lose(reason: LossReason): void;
  emit(event: LockEvent): void;
  /** Calls the listeners of the emitted events, and aborts the signal of a lost lock. */
  notify(): void;
}
