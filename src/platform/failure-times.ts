/**
 * The times that follow from the `failure-timeout` setting: how long a process may pause before the others
 * take over its slots. No lock's safety depends on them, because every commit depends on its term's key.
 *
 * Processes may have different values. Each publishes its own in its term records, and whoever acts on the
 * silence of a process waits for the longer of the two.
 */
import { LIMITS } from './limits.ts';

export interface FailureTimes {
  /** A process is suspected after this long without a message. */
  readonly silenceMs: number;
  /** How long a silent suspect has to rebut a vote. */
  readonly graceMs: number;
  /** TTL of a term's lease. */
  readonly leaseMs: number;
  /** How much longer than by default the terms of a failed process can last. Waits for their end add this. */
  readonly extraMs: number;
}

/** A pause can begin when a fifth of the lease has passed, because the keeper renews it that often. */
const LEASE_PER_PAUSE = 5 / 4;

/** @param timeoutMs undefined for a process with the default */
export function failureTimes(timeoutMs: number = LIMITS.failureTimeoutMsDefault): FailureTimes {
  const scale = timeoutMs / LIMITS.failureTimeoutMsDefault;
  const longerMs = Math.max(0, timeoutMs - LIMITS.failureTimeoutMsDefault);
  // etcd counts leases in whole seconds.
  const extraMs = 1_000 * Math.ceil((LEASE_PER_PAUSE * longerMs) / 1_000);
  return {
    silenceMs: scale * LIMITS.suspectSilenceMs,
    graceMs: scale * LIMITS.silentGraceMs,
    leaseMs: LIMITS.leaseTtlMs + extraMs,
    extraMs,
  };
}

/** Returns the times of the most patient of these processes or terms. */
export function longestFailureTimes(
  all: Iterable<{ readonly failureTimeoutMs?: number | undefined }>,
): FailureTimes {
  let longest: number | undefined;
  for (const { failureTimeoutMs = LIMITS.failureTimeoutMsDefault } of all)
    longest = Math.max(longest ?? 0, failureTimeoutMs);
  return failureTimes(longest);
}
