/**
 * The rights of callers. To protect something new, add a row to ABILITIES and, if needed, a right to RIGHTS.
 * Keep the table in docs/operating/access.md in step.
 */
import * as z from 'zod';
import { oneOf } from '../schema.ts';

/** The rights that keys and tokens can be granted, as written in the keys file. */
export const RIGHTS = ['lock', 'read', 'admin', 'operate', 'route'] as const;
export type Right = (typeof RIGHTS)[number];

const ALLOWED = `a list of one or more of ${RIGHTS.join(', ')}, each once`;

/** The setting `rights`. */
export const rights = z
  .array(oneOf(RIGHTS, ALLOWED), ALLOWED)
  .min(1, ALLOWED)
  .refine((given) => new Set(given).size === given.length, ALLOWED);

/** What callers can do, and which rights allow it. `admin` allows everything with locks. */
const ABILITIES = {
  /** Get, list, verify, watch. */
  read: ['read', 'lock'],
  /** Acquire, renew, release, and everything with sessions. */
  lock: ['lock'],
  /** Release the claims of others. */
  force: [],
  /** See the state of the cluster and its metrics. */
  inspect: ['read', 'operate'],
  /** Query a principal's audit events. */
  audit: [],
  /** Change the shards of the cluster, which all namespaces share. */
  operate: ['operate'],
  /** Get the hash key, which all namespaces share, for direct routing. */
  route: ['route'],
} as const satisfies Record<string, readonly Right[]>;
export type Ability = keyof typeof ABILITIES;

const NAMES = Object.keys(ABILITIES) as Ability[];

/** The bit of each ability, so that an op is authorized with a single `&`. */
export const Bit = Object.fromEntries(NAMES.map((name, i) => [name, 1 << i])) as Readonly<
  Record<Ability, number>
>;
/** `admin` has every ability except `operate` and `route`, which affect all namespaces. */
export const ADMIN_BITS = (2 ** NAMES.length - 1) & ~(Bit.operate | Bit.route);

/** The abilities that these rights allow. */
export function bitsOf(given: readonly Right[]): number {
  const allowed = NAMES.filter((name) => rightsFor(name).some((right) => given.includes(right)));
  return allowed.reduce((bits, name) => bits | Bit[name], given.includes('admin') ? ADMIN_BITS : 0);
}

/** The rights that grant an ability, weakest first. */
export function rightsFor(ability: Ability): readonly Right[] {
  return Bit[ability] & ADMIN_BITS ? [...ABILITIES[ability], 'admin'] : ABILITIES[ability];
}
