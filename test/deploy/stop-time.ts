import { LIMITS } from '../../src/platform/limits.ts';

const STEPS_MS = {
  dismissal: LIMITS.dismissMsMax + LIMITS.dismissClosingMsMax,
  handover: LIMITS.requestTimeoutMsDefault,
  openRequests: LIMITS.requestTimeoutMsDefault + LIMITS.stallMs,
  endOfTerms: LIMITS.callTimeoutMs,
  peers: LIMITS.peersLeaveMs,
  lastResponses: LIMITS.closeGraceMs,
};

/** How long a stop takes with default settings if each of its steps runs into its time limit. */
export const STOP_SECONDS_MAX = Object.values(STEPS_MS).reduce((sum, ms) => sum + ms, 0) / 1_000;
