/**
 * How long tests wait for a condition. A passing test never waits that long, so the limit is
 * generous enough for a slow and busy machine. vitest.config.ts loads this file before each test file.
 */
import { vi } from 'vitest';

const PATIENCE_MS = 30_000;

/** Resolves as soon as `done` returns true. Pass a longer interval if each check sends a request. */
export async function until(done: () => boolean | Promise<boolean>, intervalMs = 2): Promise<void> {
  await vi.waitUntil(done, { interval: intervalMs });
}

// Vitest has no setting for the timeout of `waitFor` and `waitUntil`, and their default is one second.
for (const name of ['waitFor', 'waitUntil'] as const) {
  const wait = vi[name];
  const patiently = (check: () => never, options = {}) =>
    wait(check, typeof options === 'number' ? options : { timeout: PATIENCE_MS, ...options });
  // Files that share a process load this file again.
  if (wait.name !== patiently.name) vi[name] = patiently as never;
}
