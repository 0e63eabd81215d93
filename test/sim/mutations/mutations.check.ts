/**
 * `npm run test:mutations` applies each mutation in mutations.ts, and checks that it is detected.
 *
 *   HOLDFAST_MUTATIONS_SINCE=COMMIT   only those whose source file or test differs from that commit
 *   HOLDFAST_MUTATIONS_MINUTES=3      starts none after this time, and skips the rest
 */
import { env, stdout } from 'node:process';
import { afterAll, expect, test } from 'vitest';
import { ROOT } from '../../../harness/servers/holdfast.ts';
import { changedSince, concernedBy } from './changes.ts';
import { MUTATIONS } from './mutations.ts';
import { storyMutations } from './stories.ts';
import { Workshop } from './workshop.ts';

const CONTROL_SEEDS = 20;

const since = env['HOLDFAST_MUTATIONS_SINCE'] || undefined;
const minutes = Number(env['HOLDFAST_MUTATIONS_MINUTES'] ?? Infinity);
if (!(minutes > 0))
  throw new Error(`HOLDFAST_MUTATIONS_MINUTES must be above 0, not "${env['HOLDFAST_MUTATIONS_MINUTES']}"`);
const lastStartAt = performance.now() + minutes * 60_000;

const all = [...MUTATIONS, ...storyMutations()];
const selected = since === undefined ? all : concernedBy(changedSince(since, ROOT), all);
if (since !== undefined) stdout.write(`${selected.length} mutations concern the changes since ${since}\n`);

/** There are as many workshops as tests that have run at once. Each is here unless a test is using it. */
const idle: Workshop[] = [];
let skipped = 0;

async function inWorkshop<T>(work: (workshop: Workshop) => Promise<T>): Promise<T> {
  const workshop = idle.pop() ?? (await Workshop.open());
  return work(workshop).finally(() => idle.push(workshop));
}

afterAll(async () => {
  await Promise.all(idle.map((workshop) => workshop.close()));
  if (skipped > 0) stdout.write(`${skipped} mutations were NOT RUN, because the ${minutes} min were over\n`);
});

// With a change, the simulation's own tests show this.
if (since === undefined) {
  test.concurrent('without a mutation nothing is found', async () => {
    expect((await inWorkshop((workshop) => workshop.run('everything', CONTROL_SEEDS))).rules).toEqual([]);
  });
}

for (const mutation of selected) {
  test.concurrent(mutation.name, async ({ skip }) => {
    const startedAt = performance.now();
    if (startedAt > lastStartAt) {
      skipped++;
      skip();
    }
    const { rules, by, contract } = await inWorkshop((workshop) => workshop.try(mutation));
    const seconds = ((performance.now() - startedAt) / 1_000).toFixed(0);
    stdout.write(`  ${mutation.name}: ${rules.join(', ') || 'NOT DETECTED'} (${by}, ${seconds} s)\n`);
    expect(rules).not.toEqual([]);
    if ('violates' in mutation) expect(contract ?? 'no violated contract').toContain(mutation.violates);
  });
}
