/** Runs before each test file. */
import * as fc from 'fast-check';
import { expect } from 'vitest';
import { TEST_SEED } from '../harness/seed.ts';
import { parseTestFile } from '../tools/ci/file-name.ts';

fc.configureGlobal({ seed: TEST_SEED });

// The other files run their servers on the image's Node, with uWebSockets.js.
if (parseTestFile(expect.getState().testPath!).needsOnlyNode)
  process.env['HOLDFAST_TEST_NODE'] = process.execPath;
