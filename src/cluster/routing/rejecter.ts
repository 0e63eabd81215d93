import type { ErrorCode } from '../../platform/errors.ts';
import type { Op } from '../../platform/op.ts';

/** Responds to ops that reach no worker. */
export interface Rejecter {
  reject(connection: number, id: number, code: ErrorCode): void;
  /** Returns a forwarded op to its sender, because this process doesn't own the slot. */
  notOwner(op: Op): void;
  /**
   * Whether the client cancelled the wait or watch `id`. Sending it on would grant a lock that nobody
   * wants.
   */
  isCancelled(connection: number, id: number): boolean;
}

/** The placeholder until the front installs its own rejecter. */
export const NO_REJECTER: Rejecter = { reject() {}, notOwner() {}, isCancelled: () => false };
