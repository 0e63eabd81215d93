/**
 * By default a process that pauses for 1.4 s is evicted, and a busy machine causes such pauses. A test that
 * rules out evictions gives its servers this environment.
 */
export const LONG_FAILURE_TIMEOUT_MS = 3_000;
export const LONG_FAILURE_TIMEOUT = { HOLDFAST_FAILURE_TIMEOUT: `${LONG_FAILURE_TIMEOUT_MS}ms` };
