import type { ErrorCode } from '../../../src/platform/errors.ts';

/** What happens to an op on its way. */
export interface Fate {
  readonly delayMs: number;
  /** The op is not executed, and is rejected with this code. */
  readonly reject?: ErrorCode;
  /** The op is executed, but its response is lost: the caller gets outcome_unknown, or nothing. */
  readonly loseResponse?: 'unknown' | 'silent';
  /** The response is outcome_unknown, and the op is executed this much later, out of order. */
  readonly lateMs?: number;
  /** The response is outcome_unknown, and the op is never executed. */
  readonly drop?: boolean;
  /** A copy of the op is executed this much later. Its response is lost. */
  readonly duplicateMs?: number;
  /** The op is executed twice in a row, and the first response is lost. */
  readonly isResent?: boolean;
}

/** Rejects every op with the code, if there is one. */
export const rejecting = (code?: ErrorCode) => (): Fate | undefined => code && { delayMs: 0, reject: code };
