/**
 * By default a process that pauses for 1.4 s is evicted, and a busy machine causes such pauses. A test that
 * rules out evictions gives its servers this environment.
 */
export const LONG_FAILURE_TIMEOUT_MS = 3_000;
export const LONG_FAILURE_TIMEOUT = { HOLDFAST_FAILURE_TIMEOUT: `${LONG_FAILURE_TIMEOUT_MS}ms` };

/**
 * For tests that allow no error under load, and rarely wait for a timeout. When the disk or the CPU stalls for
 * several seconds, these servers keep their terms and their requests.
 */
export const PATIENT_REQUEST_MS = 30_000;
export const PATIENT_SERVER = {
  HOLDFAST_FAILURE_TIMEOUT: '12s',
  HOLDFAST_REQUEST_TIMEOUT_MS: String(PATIENT_REQUEST_MS),
};
