/**
 * Runs before each file that shares its process and modules with other files. A file that leaves global state
 * changed fails here, rather than breaking whichever file happens to run next.
 */
import { readFileSync } from 'node:fs';
import { afterAll, expect, vi } from 'vitest';
import { LIMITS } from '../src/platform/limits.ts';
import { checkName } from '../src/protocol/field-checks.ts';
import { checkArenas } from './lock/table/arena-checks.ts';

const ADVICE = 'this file changes global state; name it NAME.process.test.ts';
const NAME_WITH_PLACE = Buffer.from('@nowhere:a');

function globalState(): object {
  return {
    limits: { ...LIMITS },
    // Loading uWebSockets.js sets this variable for good.
    environment: { ...process.env, UWS_HTTP_MAX_HEADERS_SIZE: undefined },
    folder: process.cwd(),
    placeCheck: checkName(NAME_WITH_PLACE, 0, NAME_WITH_PLACE.length),
    openTelemetry: { ...Reflect.get(globalThis, Symbol.for('opentelemetry.js.api.1')) },
  };
}

checkArenas();
const before = globalState();

afterAll(() => {
  vi.useRealTimers();
  vi.restoreAllMocks();
  vi.unstubAllEnvs();
  vi.unstubAllGlobals();
  expect(globalState(), ADVICE).toEqual(before);
  expect(readFileSync(expect.getState().testPath!, 'utf8'), ADVICE).not.toMatch(/\bvi\.(mock|doMock)\(/);
});
