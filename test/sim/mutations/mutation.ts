/** A mutation: exact text in a file, its replacement, and the tests that must detect it. */
import type { Features } from '../features/features.ts';
import type { ProfileName } from '../profiles.ts';

interface Edit {
  readonly name: string;
  readonly file: string;
  readonly find: string;
  readonly replace: string;
  /** A second replacement in the same file. */
  readonly also?: { readonly find: string; readonly replace: string };
}

/** Detected by the simulation within this number of seeds, in the profile that detects it fastest. */
interface BySeeds {
  readonly profile: ProfileName;
  readonly seeds: number;
  /** None if not set. */
  readonly features?: Features;
  /** The worker's own checks (worker/shard/contract.ts) must find it too, with a message that has this text. */
  readonly violates?: string;
}

/** Detected by the tests in this file. */
interface ByTests {
  readonly tests: string;
}

export type Mutation = Edit & (BySeeds | ByTests);
