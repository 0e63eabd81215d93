/**
 * Divides shards among workers, so that all workers get the same total and each shard has few of them.
 *
 * All pairs of a worker and a shard are ranked by a hash of their names. In that order, the worker takes
 * as much of the shard as both have left. Each such pair fills its worker or uses up its shard, so there are
 * fewer pairs than workers + shards. The rank of a pair does not depend on the other names, so most pairs
 * remain when a worker joins or leaves.
 */
import { type Candidate, pairDraws } from '../rendezvous.ts';

/** By shard: its workers, each with a weight that is proportional to its part of the shard. */
export type Shares = ReadonlyMap<string, readonly Candidate[]>;

/** A worker needs the same result for each of its shards. */
let last: { readonly inputs: string; readonly shares: Shares } | undefined;

/**
 * The order of the arguments' items does not matter. Shards of weight 0 are left out of the result.
 * @param workers unique names
 * @param shards with integer weights
 */
export function divideShards(workers: readonly string[], shards: readonly Candidate[]): Shares {
  const sortedWorkers = workers.toSorted();
  const sortedShards = shards.toSorted((a, b) => (a.name < b.name ? -1 : 1));
  const inputs = JSON.stringify([sortedWorkers, sortedShards.map(({ name, weight }) => [name, weight])]);
  if (last?.inputs !== inputs) last = { inputs, shares: divide(sortedWorkers, sortedShards) };
  return last.shares;
}

function divide(names: readonly string[], weighted: readonly Candidate[]): Shares {
  // In these units, both sides have the same sum, and every amount is an integer.
  const total = weighted.reduce((sum, { weight }) => sum + weight, 0);
  const workers = names.map((name) => ({ name, left: total }));
  const shards = weighted.map(({ name, weight }) => ({ name, left: weight * names.length }));
  const pairs = shards.flatMap((shard) =>
    pairDraws(shard.name, names).map((draw, i) => ({ shard, worker: workers[i], draw })),
  );
  const shares = new Map<string, Candidate[]>();
  for (const { shard, worker } of pairs.sort((a, b) => a.draw - b.draw)) {
    const weight = Math.min(shard.left, worker.left);
    if (weight === 0) continue;
    shard.left -= weight;
    worker.left -= weight;
    shares.set(shard.name, [...(shares.get(shard.name) ?? []), { name: worker.name, weight }]);
  }
  return shares;
}
