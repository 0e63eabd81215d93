import type { Op } from '../../../platform/op.ts';
import type { TermInfo } from '../../../worker/channel/messages.ts';

/** Sends ops to other processes, and keeps the forwards that are in flight. */
export interface Forwarder {
  /** The op is only valid during the call. Returns `full` if too many ops are in flight to that process. */
  forward(term: TermInfo, op: Op): 'taken' | 'noLink' | 'full';
  /** Abandons all forwards to the process for these slots, because it will not respond to them. */
  abandon(process: string, slots: ReadonlySet<number>): void;
  /**
   * Abandons the waits and watches at the process for these slots, after a grace period for final
   * responses.
   */
  endWaitsAndWatches(process: string, slots: ReadonlySet<number>): void;
}

/** The placeholder until the links to other processes are set up. */
export const NO_FORWARDER: Forwarder = { forward: () => 'noLink', abandon() {}, endWaitsAndWatches() {} };
