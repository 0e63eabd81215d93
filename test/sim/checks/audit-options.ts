import type { Callers } from '../features/callers.ts';

/** What the audits must know about a run. If nothing fails in it, they can check stricter rules. */
export interface AuditOptions {
  /** Undefined if keys are plain names, and principals are not checked. */
  readonly callers?: Callers;
  /** False: the clocks of owners jumped. */
  readonly honestClocks: boolean;
  /** No fault happened and no thread was blocked. */
  readonly prompt: boolean;
  /** In addition, no slot changed its owner. */
  readonly still?: boolean;
  /** How long a wait may take to regain its queue position, in ms. */
  readonly resumedMs?: number | undefined;
  /** The stores always responded and no thread was blocked. */
  readonly attentive?: boolean;
  /** The time when no client had used the service for longer than any session lasts. */
  readonly restAt?: number;
  /** The time from which there are no more faults. */
  readonly wellFrom?: number;
}
