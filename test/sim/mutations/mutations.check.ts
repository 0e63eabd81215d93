/**
 * Applies every mutation in mutations.ts and checks that it is detected. This takes
 * minutes, so it has its own command: `npm run test:mutations`.
 */
import { afterAll, beforeAll, expect, test } from 'vitest';
import { MUTATIONS } from './mutations.ts';
import { storyMutations } from './stories.ts';
import { SEED_MS, Workshop } from './workshop.ts';

const BUILD_MS = 120_000;
const TESTS_MS = 120_000;

let workshop: Workshop;

beforeAll(async () => {
  workshop = await Workshop.open();
}, BUILD_MS);

afterAll(() => workshop.close());

test(
  'without a mutation nothing is found',
  async () => {
    expect((await workshop.run('everything', 20)).rules).toEqual([]);
  },
  BUILD_MS + 20 * SEED_MS,
);

for (const mutation of MUTATIONS) {
  test(
    mutation.name,
    async () => {
      const { rules, after, contract } = await workshop.try(mutation);
      process.stdout.write(`  ${mutation.name}: ${rules.join(', ')} after ${after}\n`);
      expect(rules).not.toEqual([]);
      if ('violates' in mutation) expect(contract ?? 'no violated contract').toContain(mutation.violates);
    },
    BUILD_MS + ('tests' in mutation ? TESTS_MS : mutation.seeds * SEED_MS),
  );
}

for (const mutation of storyMutations()) {
  test(
    `the story ${mutation.tests} fails if ${mutation.name}`,
    async () => expect((await workshop.try(mutation)).rules).not.toEqual([]),
    TESTS_MS,
  );
}
