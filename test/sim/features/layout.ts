/** The stores of a run, and their places. Each machine is its own region. */
import type { PlaceSettings } from '../../../src/platform/config/places.ts';
import type { Features } from './features.ts';
import type { Random } from '../../../harness/random.ts';

export interface Layout {
  /** The number of stores: s0, s1, …. */
  readonly shards: number;
  /** The last store is left out of the bootstrap. */
  readonly hasSpareStore?: boolean | undefined;
  /** By store name. Undefined if there are no places. */
  readonly places: ReadonlyMap<string, PlaceSettings> | undefined;
  /** Each place has its own slots. Otherwise `places` only decides which regions serve a store. */
  readonly hasPlaceSlots?: boolean;
}

/** The parts of a profile that determine its stores. */
interface ProfileLayout {
  readonly stores?: number;
  readonly places?: Readonly<Record<string, PlaceSettings>>;
  readonly changesShards?: boolean;
  readonly prompt?: boolean;
}

const SHARDS = 2;
const FIRST: PlaceSettings = { name: 'global', regions: ['r0', 'r1', 'r2'] };
export const SECOND_PLACE = 'west';

export function regionOf(machine: number): string {
  return `r${machine}`;
}

export function drawLayout(random: Random, profile: ProfileLayout, features: Features): Layout {
  const hasPlaceSlots = features.includes('places');
  const inFirstPlace = profile.places === undefined ? (profile.stores ?? SHARDS) : 1;
  const hasPlaces = hasPlaceSlots || profile.places !== undefined;
  // The only shard of a place can't be removed.
  const needsSpare = features.includes('shardChanges') && inFirstPlace === 1;
  const shards = inFirstPlace + Number(hasPlaces) + Number(needsSpare);
  // Responses can be on time during restarts only if every process may serve every place.
  const regions = profile.prompt || random.chance(0.5) ? ['r1', 'r2', 'r0'] : ['r1', 'r0'];
  const second = { name: SECOND_PLACE, regions };
  const places = Array.from({ length: shards }, (_, i): [string, PlaceSettings] => [
    `s${i}`,
    profile.places?.[`s${i % 2}`] ?? (i % 2 === 0 ? FIRST : second),
  ]);
  return {
    shards,
    hasSpareStore: profile.changesShards || needsSpare,
    places: hasPlaces ? new Map(places) : undefined,
    hasPlaceSlots,
  };
}
