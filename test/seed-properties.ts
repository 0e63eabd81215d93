/** Runs before each test file. */
import fc from 'fast-check';
import { TEST_SEED } from '../harness/seed.ts';

fc.configureGlobal({ seed: TEST_SEED });
