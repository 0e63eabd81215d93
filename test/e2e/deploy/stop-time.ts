import { LIMITS } from '../../../src/platform/limits.ts';

/** How long every supervisor in deploy/ waits for a stop with default settings. */
export const STOP_SECONDS_MAX = (LIMITS.stopTimeoutMsDefault + LIMITS.supervisorMarginMs) / 1_000;
