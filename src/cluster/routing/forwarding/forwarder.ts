import type { Op } from '../../../platform/op.ts';
import type { TermInfo } from '../../../worker/channel/messages.ts';

/** Sends ops to other processes, and keeps the forwards that are in flight. */
export interface Forwarder {
  /** The op is only valid during the call. `full`: too many ops are in flight to that process. */
  forward(term: TermInfo, op: Op): 'taken' | 'noLink' | 'full';
  /** Gives up all forwards to the process for these slots: it will not answer them. */
  abandon(process: string, slots: ReadonlySet<number>): void;
  /** Gives up the waits and watches at the process for these slots, after a short time for their last answers. */
  endWaitsAndWatches(process: string, slots: ReadonlySet<number>): void;
}

/** Until the links to other processes are set up. */
export const NO_FORWARDER: Forwarder = { forward: () => 'noLink', abandon() {}, endWaitsAndWatches() {} };
