/** The temporary folder of a test file or a suite. */
import { randomBytes } from 'node:crypto';
import { mkdir, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll } from 'vitest';

/**
 * Returns the path of a folder that exists while the enclosing file or suite runs. Call it before declaring
 * other hooks: `afterAll` hooks run in reverse order, so servers then stop before their data is removed.
 */
export function useFolder(): string {
  const path = join(tmpdir(), `holdfast-test-${randomBytes(4).toString('hex')}`);
  beforeAll(() => mkdir(path, { mode: 0o700 }));
  afterAll(() => rm(path, { recursive: true, force: true, maxRetries: 3 }));
  return path;
}
