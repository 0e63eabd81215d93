import { afterAll, beforeAll } from 'vitest';
import { LIMITS } from '../../src/platform/limits.ts';

/**
 * An embedded store fails a write after 1.5 s of real time, and a start waits about twice as long for a read. A busy
 * machine exceeds both, so a file that uses real stores, and is not about these limits, lifts them.
 */
export function usePatientDisk(): void {
  const { commitTimeoutMs, openingReadMs } = LIMITS;
  beforeAll(() => void Object.assign(LIMITS, { commitTimeoutMs: 120_000, openingReadMs: 120_000 }));
  afterAll(() => void Object.assign(LIMITS, { commitTimeoutMs, openingReadMs }));
}
