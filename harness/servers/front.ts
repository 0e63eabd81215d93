/** The HTTP and WebSocket server that tests use. CI runs the API suites once with each. */
import type { Settings } from '../../src/platform/config/settings.ts';

export const TEST_FRONT = (process.env['HOLDFAST_TEST_FRONT'] ?? 'auto') as Settings['front'];
