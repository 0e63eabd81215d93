/**
 * Decides which shard should hold a slot, and which worker should own it, by weighted
 * rendezvous hashing. Each candidate gets a pseudo-random number that depends only on
 * the slot and its own name, and the best number wins. So adding, removing or
 * reweighting one candidate moves only the slots that it wins or loses.
 *
 * The number has an exponential distribution with rate `weight`: −ln(u) / weight, and
 * the smallest wins. So the share of each candidate is its part of the sum of weights
 * (Schindelhauer and Schomaker, "Weighted distributed hash tables").
 *
 * All machines must compute the same numbers. `Math.log` is only an approximation, and
 * JavaScript engines may differ. So the logarithm here uses only + − × ÷, whose results IEEE
 * 754 and ECMAScript define to the last bit.
 */
import { LIMITS } from '../../platform/limits.ts';
import { hashBytes, type HashKey } from './hash.ts';

export interface Candidate {
  readonly name: string;
  /** ≥ 0. A candidate with weight 0 never wins. */
  readonly weight: number;
}

/**
 * Placement is no secret and must not depend on the cluster, so the keys are fixed. They
 * differ, so that shards and workers are chosen independently.
 */
const SHARD_DRAW: HashKey = { k0: 0x72616873, k1: 0x64736f74 };
const WORKER_DRAW: HashKey = { k0: 0x656e616c, k1: 0x736f7473 };
const PAIR_DRAW: HashKey = { k0: 0x72696170, k1: 0x736f7473 };
const ADDRESS_HASH: HashKey = { k0: 0x72646461, k1: 0x736f7473 };

/**
 * Returns the name of the shard that should hold the slot. If two numbers are equal, the
 * name that sorts first wins.
 *
 * @throws RangeError when no shard has a weight above 0
 */
export function shardOf(slot: number, shards: readonly Candidate[]): string {
  return lowestWeightedDraw(slot, shards, shardDraw);
}

/**
 * The draws of each shard, by place. Every report on the shards needs all of them, and with a hundred shards,
 * computing them each time would stall the main thread.
 */
const shardDraws = new Map<string, Float64Array[]>();

/** Returns −ln(u), with u uniform in (0, 1). The shard with the smallest draw / weight should hold the slot. */
export function shardDraw(slot: number, shard: string): number {
  let byPlace = shardDraws.get(shard);
  if (byPlace === undefined) {
    // The shards in use and those of a proposed plan must both fit.
    if (shardDraws.size >= 2 * LIMITS.shardsMax) shardDraws.clear();
    shardDraws.set(shard, (byPlace = []));
  }
  const offset = slot % LIMITS.slots;
  const first = slot - offset;
  return (byPlace[first / LIMITS.slots] ??= drawsFrom(first, shard))[offset];
}

function drawsFrom(firstSlot: number, shard: string): Float64Array {
  const length = writeName(shard);
  return new Float64Array(LIMITS.slots).map((_, i) =>
    exponential(hashWithName(firstSlot + i, length, SHARD_DRAW)),
  );
}

/**
 * Returns the term that should own the slot, or undefined if `terms` is empty. `terms` can be any set of
 * unique names. Each term has the same chance, independent of `shardOf`.
 */
export function ownerOf(slot: number, terms: readonly string[]): string | undefined {
  return lowestDraw(slot, terms);
}

/** Like `ownerOf`, but the chance of each worker is its part of the sum of weights. */
export function weightedOwnerOf(slot: number, workers: readonly Candidate[]): string {
  return lowestWeightedDraw(slot, workers, workerDraw);
}

/** Returns a number for each worker that depends only on its name and the shard's. */
export function pairDraws(shard: string, workers: readonly string[]): number[] {
  const seed = hashOf(0, shard, PAIR_DRAW);
  return workers.map((worker) => hashOf(seed, worker, PAIR_DRAW));
}

/** Returns 8 hex digits for an address of any length. */
export function addressHash(address: string): string {
  const bytes = encoder.encode(address);
  return hashBytes(bytes, 0, bytes.length, ADDRESS_HASH).toString(16).padStart(8, '0');
}

/** With equal weights, the highest hash is the lowest draw. In a tie, the name that sorts first wins. */
function lowestDraw(number: number, names: readonly string[]): string | undefined {
  if (names.length === 1) return names[0];
  let winner: string | undefined;
  let highest = -1;
  for (const name of names) {
    const hash = hashOf(number, name, WORKER_DRAW);
    if (hash > highest || (hash === highest && name < winner!)) {
      highest = hash;
      winner = name;
    }
  }
  return winner;
}

function workerDraw(slot: number, worker: string): number {
  return exponential(hashOf(slot, worker, WORKER_DRAW));
}

function exponential(hash: number): number {
  return 32 * LN2 - naturalLog(hash + 0.5);
}

function lowestWeightedDraw(slot: number, candidates: readonly Candidate[], draw: typeof shardDraw): string {
  if (candidates.length === 1 && candidates[0].weight > 0) return candidates[0].name;
  let winner: string | undefined;
  let smallest = Infinity;
  for (const { name, weight } of candidates) {
    if (!(weight > 0)) continue;
    const cost = draw(slot, name) / weight;
    if (cost < smallest || (cost === smallest && name < winner!)) {
      smallest = cost;
      winner = name;
    }
  }
  if (winner === undefined) throw new RangeError('no candidate has a weight above 0');
  return winner;
}

const scratch = new Uint8Array(4 + 3 * 64);
const nameBytes = scratch.subarray(4);
const encoder = new TextEncoder();

/** Returns 32 bits that depend only on the slot (32 bits) and the name. */
function hashOf(slot: number, name: string, key: HashKey): number {
  return hashWithName(slot, writeName(name), key);
}

/** Writes the name into `scratch`, and returns its length in bytes. */
function writeName(name: string): number {
  if (name.length > 64) throw new RangeError('a candidate has a name of at most 64 characters');
  return encoder.encodeInto(name, nameBytes).written;
}

function hashWithName(slot: number, nameLength: number, key: HashKey): number {
  scratch[0] = slot;
  scratch[1] = slot >>> 8;
  scratch[2] = slot >>> 16;
  scratch[3] = slot >>> 24;
  return hashBytes(scratch, 0, 4 + nameLength, key);
}

const { LN2 } = Math;

/**
 * ln(x) for x in [0.5, 2^32), accurate to about 1e-15, with the same bits on every
 * machine: x = m · 2^e with m in [0.75, 1.5), ln m = 2 · artanh((m − 1) / (m + 1)).
 */
export function naturalLog(x: number): number {
  let mantissa = x;
  let exponent = 0;
  while (mantissa >= 1.5) {
    mantissa /= 2;
    exponent++;
  }
  while (mantissa < 0.75) {
    mantissa *= 2;
    exponent--;
  }
  const s = (mantissa - 1) / (mantissa + 1);
  const square = s * s;
  let sum = 0;
  // |s| ≤ 0.2, so s^25 / 25 is below 2e-19.
  for (let odd = 23; odd >= 1; odd -= 2) sum = sum * square + 1 / odd;
  return exponent * LN2 + 2 * s * sum;
}
