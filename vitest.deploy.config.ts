import { defineConfig } from 'vitest/config';

/** `npm run test:deploy`: follows the deployment guides in a virtual machine. */
export default defineConfig({
  test: {
    include: ['test/e2e/deploy/guest/*.check.ts'],
    fileParallelism: false,
    reporters: 'verbose',
    testTimeout: 3_600_000,
    hookTimeout: 3_600_000,
  },
});
