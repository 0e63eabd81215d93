/**
 * All links lose 30 % of their packets. By chance, some stay good for the first seconds, which looks exactly like
 * a fault of the processes at the other links. So a process may yield, and be evicted to speed up its handover.
 * HOLDFAST_MEMBERSHIP_SEEDS sets the number of runs.
 */
import { env } from 'node:process';
import { expect, it } from 'vitest';
import { expectRecovery, Model, type Process } from './model.ts';

const SEEDS = Number(env.HOLDFAST_MEMBERSHIP_SEEDS ?? 1_000);
/** About 1 % of the runs have an eviction. */
const RUNS_WITH_EVICTION_MAX = 3 + 0.02 * SEEDS;

/** The processes that a majority of the others suspects in a way that they can't rebut. */
function outvoted({ processes }: Model): Process[] {
  return processes.filter(({ id }) => {
    const votes = processes.filter(({ decision }) => decision.suspects.get(id) === 'unresponsive');
    return 2 * votes.length > processes.length - 1;
  });
}

it('loss on all links rarely evicts a process, and only one that has yielded while another serves', () => {
  const withEviction = new Set<number>();
  for (let seed = 0; seed < SEEDS; seed++) {
    const model = new Model(seed, 2 + (seed % 5));
    model.link = () => 0.3;
    model.run(30_000, () => {
      for (const { hasYielded } of outvoted(model)) {
        withEviction.add(seed);
        const isServed = model.processes.some((other) => !other.hasYielded);
        expect({ hasYielded, isServed }, `seed ${seed}`).toEqual({ hasYielded: true, isServed: true });
      }
    });
    expect(model.wasAlwaysReady, `seed ${seed}`).toBe(true);
    if (model.processes.some(({ yields }) => yields > 0)) expectRecovery(model);
  }
  expect(withEviction.size).toBeLessThanOrEqual(RUNS_WITH_EVICTION_MAX);
});
