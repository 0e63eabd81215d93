/** Runs before each test file. */
import * as fc from 'fast-check';
import { expect } from 'vitest';
import { TEST_SEED } from '../harness/seed.ts';
import { parseTestFile } from '../tools/ci/file-name.ts';

fc.configureGlobal({ seed: TEST_SEED });

// `npm test` must also pass on systems where uWebSockets.js does not load.
if (process.env['CI'] !== 'true' && parseTestFile(expect.getState().testPath!).needsOnlyNode)
  process.env['HOLDFAST_TEST_FRONT'] ??= 'auto';
