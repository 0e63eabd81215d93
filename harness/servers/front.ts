/**
 * The HTTP and WebSocket server of tests and benchmarks. With `uws`, a server fails instead of falling back to
 * node:http. CI runs the API suites once with each.
 */
import type { Settings } from '../../src/platform/config/settings.ts';

export const TEST_FRONT = (process.env['HOLDFAST_TEST_FRONT'] ?? 'uws') as Settings['front'];
