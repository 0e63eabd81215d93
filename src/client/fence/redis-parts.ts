/**
 * A Redis script can pass only about 8,000 values to one command. The script therefore splits a longer
 * command into parts, still in one atomic step, provided that the parts have the same effect.
 */

type Value = string | number;

export type Command = readonly [name: string, key: string, ...values: Value[]];

export interface Plan {
  /** The number of leading values, such as flags, that are passed to every part. */
  readonly headCount: number;
  /** How many of the other values each part gets. */
  readonly partCount: number;
  /** Combines the replies of the parts into the reply of the whole command. */
  merge(replies: unknown[]): unknown;
}

/** The most values that fit on Lua's stack. */
const WHOLE_VALUES_MAX = 7_997;
/** A multiple of each item's size. */
const PART_VALUES = 6_000;
/** The values are passed as arguments of one JavaScript call, and the stack holds only slightly more. */
const VALUES_MAX = 100_000;

interface Splitting {
  /** Values per item, such as 2 for a field and its value. */
  readonly size: number;
  readonly merge: Plan['merge'];
  readonly flag?: RegExp;
  /**
   * Redis checks all items before it writes one. A later part must not fail after earlier ones have
   * written.
   */
  readonly isValid?: (item: Value[]) => boolean;
}

const sum = (replies: unknown[]): number => replies.reduce((total: number, one) => total + Number(one), 0);
const last = (replies: unknown[]): unknown => replies.at(-1);
const any = (replies: unknown[]): number => Math.min(1, sum(replies));

function isScore(value: Value): boolean {
  const text = String(value);
  if (/^[+-]?inf(inity)?$/i.test(text)) return true;
  return /^[+-]?(\d+(\.\d*)?|\.\d+)(e[+-]?\d+)?$/i.test(text) && Number.isFinite(Number(text));
}

function isPosition([longitude, latitude]: Value[]): boolean {
  const isWithin = (value: Value, max: number): boolean => isScore(value) && Math.abs(Number(value)) <= max;
  return isWithin(longitude, 180) && isWithin(latitude, 85.05112878);
}

const COUNTING: Splitting = { size: 1, merge: sum };
const PUSHING: Splitting = { size: 1, merge: last };

const SPLITTINGS = new Map<string, Splitting>([
  ['SADD', COUNTING],
  ['SREM', COUNTING],
  ['HDEL', COUNTING],
  ['ZREM', COUNTING],
  ['LPUSH', PUSHING],
  ['RPUSH', PUSHING],
  ['LPUSHX', PUSHING],
  ['RPUSHX', PUSHING],
  ['HSET', { size: 2, merge: sum }],
  ['HMSET', { size: 2, merge: last }],
  ['PFADD', { size: 1, merge: any }],
  ['XDEL', { size: 1, merge: sum, isValid: ([id]) => /^\d{1,19}(-\d{1,19})?$/.test(String(id)) }],
  ['ZADD', { size: 2, merge: sum, flag: /^(NX|XX|GT|LT|CH)$/i, isValid: ([score]) => isScore(score) }],
  ['GEOADD', { size: 3, merge: sum, flag: /^(NX|XX|CH)$/i, isValid: isPosition }],
]);

/** Throws a RangeError, before anything is written, if the command is too long and can't be run in parts. */
export function planOf(name: string, values: readonly Value[]): Plan {
  const { length } = values;
  if (length <= WHOLE_VALUES_MAX) return { headCount: 0, partCount: WHOLE_VALUES_MAX, merge: last };
  const splitting = SPLITTINGS.get(name.toUpperCase());
  if (splitting === undefined || length > VALUES_MAX) {
    const max = splitting ? VALUES_MAX : WHOLE_VALUES_MAX;
    throw new RangeError(`a fenced ${name} can have at most ${max} values, not ${length}`);
  }
  const { size, merge, flag, isValid } = splitting;
  const headCount = flag ? values.findIndex((value) => !flag.test(String(value))) : 0;
  if (headCount < 0 || (length - headCount) % size !== 0) {
    throw new RangeError(`${name} needs its values in groups of ${size}`);
  }
  for (let i = headCount; i < length; i += size) {
    const item = values.slice(i, i + size);
    if (isValid?.(item) === false)
      throw new RangeError(`${name} does not accept the item ${JSON.stringify(item)}`);
  }
  return { headCount, partCount: PART_VALUES, merge };
}
