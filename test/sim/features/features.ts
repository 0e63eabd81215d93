/** The product's optional features. Each seed draws them independently of each other and of its faults. */
import { Random } from '../../../harness/random.ts';

/** How likely a seed is to have each feature. */
const CHANCES = {
  /** Requests are encoded as binary or JSON, and parsed by the server's codecs. Every other feature needs it. */
  codecs: 1,
  /** Each client has its own principal, and an intruder tries the tokens and sessions of the others. */
  keys: 0.5,
  /** A neighbour uses the same lock names in another namespace. */
  namespaces: 0.4,
  /** One principal keeps running into its quota, and the usage of all others is counted. */
  quotas: 0.4,
  /** Two places with their own shards, slots and regions. */
  places: 0.3,
  /** The processes share the publishing of the audit trail to a broker that has its own faults. */
  audit: 0.4,
  /** Each process lists the shards in its own order. */
  shardOrder: 0.5,
  /** Sessions become wide with their first or second slot, and their clients sometimes pause for about a TTL. */
  wideSessions: 0.5,
  /** An operator removes shards, and adds them again or gives their names to new stores. */
  shardChanges: 0.3,
  /** Successors keep copies of the slots, and are sometimes short of memory for them. */
  standby: 0.8,
  /** Clocks, revisions, fencing tokens and ids begin just below 2^31 or 2^32. */
  wraparound: 0.3,
  /** Clients also use two gateways, which have their own faults. Runs in which an operator acts always have them. */
  gateways: 0.4,
  /** Very few ops may be in flight, so that requests wait where they enter, and some are shed. */
  overload: 0.3,
  /** A client aborts its acquires at every step. */
  aborts: 0.4,
  /** Replicas run the firings of two jobs. */
  jobs: 0.4,
  /** Clients mark their releases as early, and some go on at the interim response. */
  earlyReleases: 0.5,
  /** An admin creates and revokes the API keys that the cluster stores. */
  storedKeys: 0.3,
  /** The processes find the cluster's problems, and tell each other. */
  diagnosis: 0.3,
} as const;

export type Feature = keyof typeof CHANCES;
export type Features = readonly Feature[];

export const FEATURES = Object.keys(CHANCES) as Features;

/**
 * For runs that must stay the same when a feature is added: seeds that found a bug, and mutations, whose
 * number of seeds is tuned.
 */
export const NO_FEATURES: Features = [];

/** The parts of a profile that rule some features out. */
interface Constraints {
  readonly embedded?: boolean;
  readonly prompt?: boolean;
  readonly places?: object;
  readonly changesShards?: boolean;
  readonly faults: { readonly reweigh?: number; readonly lose?: number; readonly restore?: number };
}

export function drawFeatures(seed: number, profile: Constraints): Features {
  const random = new Random(seed, 'features');
  const drawn = FEATURES.filter((name) => random.fork(name).chance(CHANCES[name]) && fits(name, profile));
  // A plan can't describe a profile's places unless they have their own slots, as they do in the product.
  const needsPlaces = profile.places !== undefined && drawn.includes('shardChanges');
  if (needsPlaces) drawn.push('places');
  const { reweigh, lose, restore } = profile.faults;
  const hasOperator =
    drawn.includes('shardChanges') || profile.changesShards || (reweigh ?? lose ?? restore) !== undefined;
  if (hasOperator && fits('gateways', profile)) drawn.push('gateways');
  return FEATURES.filter((name) => drawn.includes(name));
}

/** Leaves out what an embedded profile can't have, so that one choice serves a whole range of seeds. */
export function chooseFeatures(chosen: Features, profile: Constraints): Features {
  return chosen.filter((name) => !profile.embedded || fits(name, profile));
}

function fits(feature: Feature, { embedded, prompt, faults }: Constraints): boolean {
  if (feature === 'overload') return !prompt;
  // Places and gateways need etcd, and an embedded shard is the folder of its name.
  if (embedded) return feature !== 'gateways' && feature !== 'places' && feature !== 'shardChanges';
  if (feature !== 'shardChanges') return true;
  // The simulated operator does one thing at a time.
  return faults.lose === undefined && faults.restore === undefined;
}

export function featuresText(features: Features): string {
  return features.join() || 'none';
}

/** Reads what `featuresText` wrote. Undefined stays undefined, which lets each seed draw its own. */
export function parseFeatures(text: string | undefined): Features | undefined {
  if (text === undefined) return undefined;
  const names = text === 'none' ? [] : text.split(',');
  const unknown = names.find((name) => !(name in CHANCES));
  if (unknown !== undefined)
    throw new Error(`unknown feature "${unknown}"; there are ${FEATURES.join(', ')}`);
  return FEATURES.filter((name) => names.includes(name) || (name === 'codecs' && names.length > 0));
}
