/**
 * Which slots a place has, and in which place a lock or session lives:
 *
 *   order-7             in the first place
 *   @eu-west:order-7    in the place eu-west
 *   eu-west.9f0e…       a session in the place eu-west
 *   9f0e…, mars.9f0e…   a session in the first place
 *
 * Place i has the slot numbers from i · 4,096 on, and uses as many of them as its record specifies. So a
 * slot's number determines its place, and places can be added without moving a lock.
 */
import { Buffer } from 'node:buffer';
import { LIMITS } from '../../platform/limits.ts';
import { slotOf } from './hash.ts';

export interface PlaceSlots {
  readonly name: string;
  /** A power of two, at most LIMITS.slots. */
  readonly slots: number;
}

/** Where a place is served. */
export interface PlaceRegions {
  readonly name: string;
  /** The first region with serving terms owns the slots. The first region in the list is the home region. */
  readonly regions: readonly string[];
}

/** Whether processes in the region serve the shard. Without places, all processes do. */
export function isServedIn(shard: { readonly place?: PlaceRegions }, region: string | undefined): boolean {
  return shard.place === undefined || shard.place.regions.includes(region ?? '');
}

/** The fields of a cluster record that determine which slots exist. */
interface SlotsOwner {
  readonly slots: number;
  readonly place?: string | undefined;
  readonly places?: readonly Pick<PlaceSlots, 'name'>[] | undefined;
}

const AT = 0x40;
const COLON = 0x3a;
const DOT = 0x2e;

export class Places {
  /**
   * The size of the range of slot numbers. It includes the numbers of future places, so that processes
   * agree on it while a place is being added.
   */
  readonly slots = LIMITS.placesMax * LIMITS.slots;
  private readonly all: readonly PlaceSlots[];
  private readonly names: readonly Buffer[];

  constructor(all: readonly PlaceSlots[]) {
    this.all = all;
    this.names = all.map(({ name }) => Buffer.from(name));
  }

  /** Whether the number is in use. */
  has(slot: number): boolean {
    return slot % LIMITS.slots < this.slotsAround(slot);
  }

  /** The number of slots in the place of this slot; 0 if this process doesn't know that place. */
  slotsAround(slot: number): number {
    return this.all[placeOf(slot)]?.slots ?? 0;
  }

  /** Returns the slot of the name in bytes[at, end). `hash` is the result of `slotHash` for that name. */
  slotOf(hash: number, bytes: Uint8Array, at: number, end: number): number {
    return this.slotIn(Math.max(0, this.find(bytes, at, end)), hash);
  }

  /** Returns the slot of the session whose id is in bytes[at, end). */
  slotOfSession(hash: number, bytes: Uint8Array, at: number, end: number): number {
    const dot = bytes.subarray(at, end).indexOf(DOT);
    return this.slotIn(dot < 0 ? 0 : Math.max(0, this.named(bytes, at, at + dot)), hash);
  }

  private slotIn(place: number, hash: number): number {
    return place * LIMITS.slots + slotOf(hash, this.all[place].slots);
  }

  /** Returns an error message if the name begins with a place that doesn't exist, and otherwise ''. */
  check(bytes: Uint8Array, at: number, length: number): string {
    if (this.find(bytes, at, at + length) >= 0) return '';
    const names = this.all.map(({ name }) => name).join(', ');
    return `a lock name that begins with @…: must name a place; there are ${names}`;
  }

  /**
   * Returns an error message if the name spells out the first place, and otherwise ''. Such a name hashes to another
   * slot than the short one, so both could be held at once.
   */
  checkAcquired(bytes: Uint8Array, at: number, end: number): string {
    if (bytes[at] !== AT) return '';
    const colon = at + 1 + this.names[0].length;
    if (colon >= end || bytes[colon] !== COLON || this.named(bytes, at + 1, colon) !== 0) return '';
    const short = Buffer.from(bytes.subarray(colon + 1, end)).toString();
    const { name } = this.all[0];
    return `${name} is the first place, whose locks have no prefix: acquire "${short}" instead, and give the client no place`;
  }

  /** Returns the number of the place that the name belongs to, or -1 if that place doesn't exist. */
  private find(bytes: Uint8Array, at: number, end: number): number {
    if (bytes[at] !== AT) return 0;
    let colon = at + 1;
    while (colon < end && bytes[colon] !== COLON) colon++;
    if (colon === end) return 0;
    return this.named(bytes, at + 1, colon);
  }

  private named(bytes: Uint8Array, at: number, end: number): number {
    return this.names.findIndex((name) => name.compare(bytes, at, end) === 0);
  }
}

/** Returns the slot numbers of the place that a cluster record describes, in ascending order. */
export function slotsOf({ slots, place, places = [] }: SlotsOwner): number[] {
  const at = places.findIndex(({ name }) => name === place);
  return Array.from({ length: slots }, (_, i) => Math.max(0, at) * LIMITS.slots + i);
}

/** The number of the slot's place. */
export function placeOf(slot: number): number {
  return Math.floor(slot / LIMITS.slots);
}

/** Whether a name would live in a place, if the cluster had any. */
export function namesPlace(name: string): boolean {
  return name.startsWith('@') && name.includes(':');
}

/** The number of slots that are in use, over all places. */
export function slotsInUse(cluster: {
  readonly slots: number;
  readonly places?: readonly PlaceSlots[] | undefined;
}): number {
  return cluster.places?.reduce((sum, place) => sum + place.slots, 0) ?? cluster.slots;
}
