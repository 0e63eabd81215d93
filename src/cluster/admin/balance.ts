/** Proposes weights for shards so that each gets the same share of the measured load. */
import { shardDraw } from '../../storage/slots/rendezvous.ts';

const WEIGHT = 100;
const WEIGHT_MAX = 1_000;
const PASSES = 60;

/**
 * @param names the shards that should get slots
 * @param loads the load of each slot, in any unit
 * @param first the number of the first slot
 * @returns the weight of each shard, in the order of `names`
 */
export function balancedWeights(names: readonly string[], loads: readonly number[], first = 0): number[] {
  const draws = names.map((name) => Float64Array.from(loads, (_, slot) => shardDraw(first + slot, name)));
  const share = loads.reduce((sum, load) => sum + load, 0) / names.length;
  let weights = names.map(() => WEIGHT);
  let best = weights;
  let least = Infinity;
  if (share === 0) return best;
  for (let pass = 0; pass < PASSES; pass++) {
    const sums = sharesOf(draws, weights, loads);
    const most = Math.max(...sums);
    if (most < least) [least, best] = [most, weights];
    // The square root damps oscillation. A shard without load doubles its weight.
    const next = weights.map((weight, i) => weight * Math.min(2, Math.sqrt(share / Math.max(sums[i], 1e-9))));
    const middle = next.reduce((sum, weight) => sum + weight, 0) / next.length;
    weights = next.map((weight) => Math.min(WEIGHT_MAX, Math.max(1, Math.round((weight * WEIGHT) / middle))));
  }
  return best;
}

/** The load that each shard would have with these weights. */
function sharesOf(
  draws: readonly Float64Array[],
  weights: readonly number[],
  loads: readonly number[],
): number[] {
  const sums = weights.map(() => 0);
  for (let slot = 0; slot < loads.length; slot++) {
    let winner = 0;
    for (let i = 1; i < weights.length; i++)
      if (draws[i][slot] / weights[i] < draws[winner][slot] / weights[winner]) winner = i;
    sums[winner] += loads[slot];
  }
  return sums;
}
