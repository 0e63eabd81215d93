/**
 * The places of a shards file. A lock's name determines its place, and each place has its own shards, in one
 * region or across several (docs/operating/regions.md).
 */
import * as z from 'zod';
import { LIMITS } from '../limits.ts';
import { ConfigError, shown } from './error.ts';
import { strict } from './schema.ts';

export interface PlaceSettings {
  readonly name: string;
  /**
   * The regions that may serve the place's locks, home region first. The first region with a running process
   * serves them.
   */
  readonly regions: readonly string[];
}

const REGIONS_MAX = 9;

const NAME = 'a name of 1–32 characters a–z, 0–9 and -';
const REGIONS = `a list of 1–${REGIONS_MAX} regions, the home first`;
const PLACES = `a list of 1–${LIMITS.placesMax} places`;

const name = z.string(NAME).regex(/^[a-z0-9-]{1,32}$/, NAME);

export const placesSchema = z
  .array(strict({ name, regions: z.array(name, REGIONS).min(1, REGIONS).max(REGIONS_MAX, REGIONS) }), PLACES)
  .min(1, PLACES)
  .max(LIMITS.placesMax, PLACES);

/** Checks what the schema cannot. @throws ConfigError */
export function checkPlaces(places: readonly PlaceSettings[], path: string): void {
  const reject = (at: string, value: unknown, allowed: string): never => {
    throw new ConfigError(`${path}: ${at} is ${shown(value)}; allowed: ${allowed}`);
  };
  const isTwice = (all: readonly string[], i: number): boolean => all.indexOf(all[i]) < i;
  const names = places.map((place) => place.name);
  for (const [i, { regions }] of places.entries()) {
    if (isTwice(names, i)) reject(`places[${i}].name`, names[i], 'a name that no other place has');
    for (const [j, region] of regions.entries())
      if (isTwice(regions, j))
        reject(`places[${i}].regions[${j}]`, region, 'a region that is not in this list already');
  }
}

/** Checks the region of this process. @throws ConfigError */
export function checkRegion(region: string | undefined, places: readonly PlaceSettings[] | undefined): void {
  const reject = (allowed: string): never => {
    throw new ConfigError(`region is ${shown(region)}; allowed: ${allowed}`);
  };
  if (places === undefined) {
    if (region !== undefined) reject('nothing, because the shards file has no places');
    return;
  }
  const regions = [...new Set(places.flatMap((place) => place.regions))];
  if (region === undefined || !regions.includes(region))
    reject(`one of the regions in the shards file: ${regions.join(', ')}`);
}
