import { defineConfig } from 'vitest/config';

/** `npm run test:image`: builds the Dockerfile, and tests the image. */
export default defineConfig({
  test: { include: ['test/e2e/deploy/image/image.check.ts'], testTimeout: 900_000, hookTimeout: 1_800_000 },
});
