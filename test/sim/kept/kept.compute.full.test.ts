/**
 * Each kept seed keeps the contract, and still reaches its race. Almost any change to the product changes what a seed
 * does. So if it misses its race, the seeds after it run until one reaches it, and all of them must pass.
 */
import { stdout } from 'node:process';
import { expect, it } from 'vitest';
import { expectPassed } from '../seeds.ts';
import { KEPT_SEEDS } from './kept-seeds.ts';
import { bundleWithMarks } from './marks.ts';

/** If a quarter of all seeds reach a race, these miss it after one change in a thousand. */
const TRIES_MAX = 24;

const { run, reachedMarks } = await bundleWithMarks(
  new Map(KEPT_SEEDS.map(({ title, reaches }) => [title, reaches])),
);

it.for(KEPT_SEEDS.map((kept) => [kept.title, kept] as const))('%s', async ([title, kept]) => {
  reachedMarks.clear();
  for (let seed = kept.seed; seed < kept.seed + TRIES_MAX; seed++) {
    expectPassed(await run(seed, kept.profile, kept.features));
    if (!reachedMarks.has(title)) continue;
    if (seed !== kept.seed) stdout.write(`To save time, set the seed of "${title}" to ${seed}.\n`);
    return;
  }
  expect.fail(`none of ${TRIES_MAX} seeds reaches the mark in ${kept.reaches.file}: script the race instead`);
});
