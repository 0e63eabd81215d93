/**
 * Which locks a listing shows: locks in the caller's namespace whose names begin with
 * the requested prefix and with one of the prefixes of the API key.
 *
 * Workers can only list by a single prefix. So they get the longest prefix that covers all visible names, and
 * the extra locks are filtered out here. The cursor must not reveal the name of a hidden lock either: if a
 * page ended at one, the cursor advances to where the next visible lock may be.
 */
import type { Identity } from '../../identity/identity.ts';

/** A position in a listing, which is ordered by slot, then by the bytes of the key. */
export interface Position {
  readonly slot: number;
  /** The listing continues after this key. If empty, it continues at the first key of the slot. */
  readonly key: Buffer;
}

/** Greater than any byte of UTF-8. */
const BEHIND_ALL = 0xff;

export class ListScope {
  /** The prefix that is sent to the workers, including the namespace. */
  readonly keyPrefix: Buffer;
  private readonly namespaceLength: number;
  /**
   * Sorted prefixes, one of which a key must begin with; none is a prefix of another. undefined if
   * `keyPrefix` alone is enough.
   */
  readonly within: readonly Buffer[] | undefined;

  /** Returns undefined if the caller may not see any lock with this prefix. */
  static of(identity: Identity, prefix: Buffer): ListScope | undefined {
    if (!identity.can('read')) return undefined;
    const whole = [prefix];
    const within =
      identity.prefixes === undefined || identity.prefixes.some((one) => startsWith(prefix, one))
        ? whole
        : identity.prefixes.filter((one) => startsWith(one, prefix));
    return within.length === 0 ? undefined : new ListScope(identity.caller.prefix, within);
  }

  private constructor(namespace: Uint8Array, within: readonly Uint8Array[]) {
    const keys = within.map((one) => Buffer.concat([namespace, one])).sort(Buffer.compare);
    const apart = keys.filter((key, i) => !keys.some((other, j) => j < i && startsWith(key, other)));
    this.namespaceLength = namespace.length;
    this.keyPrefix = commonPrefix(apart);
    this.within = apart.length === 1 ? undefined : apart;
  }

  /** Whether `keyPrefix` alone determines which locks of the caller's namespace are shown. */
  get isOnePrefix(): boolean {
    return this.within === undefined;
  }

  /** The lock name in a key of the caller's namespace. */
  nameOf(key: Buffer): Buffer {
    return key.subarray(this.namespaceLength);
  }

  shows(key: Buffer): boolean {
    if (key.indexOf(0, this.namespaceLength) >= 0 || !startsWith(key, this.keyPrefix)) return false;
    return this.within === undefined || this.within.some((prefix) => startsWith(key, prefix));
  }

  /** Returns `position`, or a later one that reveals no hidden key. No visible lock lies between the two. */
  clean(position: Position): Position {
    const { slot, key } = position;
    if (key.length === 0 || this.shows(key)) return position;
    const next = this.within?.find((prefix) => Buffer.compare(prefix, key) > 0);
    return next === undefined ? { slot: slot + 1, key: Buffer.alloc(0) } : { slot, key: justBefore(next) };
  }
}

function startsWith(bytes: Uint8Array, prefix: Uint8Array): boolean {
  return bytes.length >= prefix.length && Buffer.compare(bytes.subarray(0, prefix.length), prefix) === 0;
}

function commonPrefix(keys: readonly Buffer[]): Buffer {
  // The keys are sorted, so the common prefix of the first and the last key is common to all.
  const first = keys[0];
  const last = keys[keys.length - 1];
  let length = 0;
  while (length < first.length && first[length] === last[length]) length++;
  return first.subarray(0, length);
}

/** A position right before `prefix`: no key lies between the two. `prefix` must not end with byte 0. */
function justBefore(prefix: Buffer): Buffer {
  const key = Buffer.concat([prefix, Buffer.of(BEHIND_ALL)]);
  key[prefix.length - 1]--;
  return key;
}
