import type { ErrorCode } from '../../platform/errors.ts';
import type { Op } from '../../platform/op.ts';

/** Answers ops that reach no worker. */
export interface Rejecter {
  reject(connection: number, id: number, code: ErrorCode): void;
  /** Tells the sender of a forwarded op that this process doesn't own the slot, and gives the op back. */
  notOwner(op: Op): void;
  /** The client cancelled the wait or watch `id`: sending it on would grant the lock to nobody. */
  isCancelled(connection: number, id: number): boolean;
}

/** Until the front has set its own. */
export const NO_REJECTER: Rejecter = { reject() {}, notOwner() {}, isCancelled: () => false };
