/**
 * The rights of callers. To protect something new, add a row to ABILITIES, and where
 * needed a right to RIGHTS; docs/operating/access.md has the same table for people.
 */
import * as z from 'zod';

/** What keys and tokens can be given, as written in the keys file. */
export const RIGHTS = ['lock', 'read', 'admin', 'operate'] as const;
export type Right = (typeof RIGHTS)[number];

const ALLOWED = `a list of one or more of ${RIGHTS.join(', ')}, each once`;

/** The setting `rights`. */
export const rights = z
  .array(z.enum(RIGHTS, ALLOWED), ALLOWED)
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
  /** See what a principal did. */
  audit: [],
  /** Change the shards of the cluster, which all namespaces share. */
  operate: ['operate'],
} as const satisfies Record<string, readonly Right[]>;
export type Ability = keyof typeof ABILITIES;

const NAMES = Object.keys(ABILITIES) as Ability[];

/** By ability: its bit. Ops are checked with one `&`. */
export const Bit = Object.fromEntries(NAMES.map((name, i) => [name, 1 << i])) as Readonly<
  Record<Ability, number>
>;
/** What `admin` allows: the rest is not about the locks of one namespace. */
export const ADMIN_BITS = (2 ** NAMES.length - 1) & ~Bit.operate;

/** The abilities that these rights allow. */
export function bitsOf(given: readonly Right[]): number {
  const allowed = NAMES.filter((name) => rightsFor(name).some((right) => given.includes(right)));
  return allowed.reduce((bits, name) => bits | Bit[name], given.includes('admin') ? ADMIN_BITS : 0);
}

/** The rights that allow this, the least one first. */
export function rightsFor(ability: Ability): readonly Right[] {
  return ability === 'operate' ? ABILITIES[ability] : [...ABILITIES[ability], 'admin'];
}
