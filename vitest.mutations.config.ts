import { defineConfig } from 'vitest/config';

/** `npm run test:mutations`: do the tests notice when a rule is broken? */
export default defineConfig({
  test: {
    include: ['test/sim/mutations/mutations.check.ts'],
    // Each running test has a workshop, which loads one core and has its own time limits.
    maxConcurrency: 2,
    testTimeout: 0,
    hookTimeout: 300_000,
    // A change may concern no mutation.
    passWithNoTests: true,
  },
});
