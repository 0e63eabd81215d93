/**
 * The entries in Redis, and the scripts that read and write them.
 *
 *   key   := holdfast1:CLUSTER:{TAG}:NAME     TAG is a part of the name's hash: in a Redis
 *                                             cluster, keys of one tag are on one server
 *   entry := revision since state             16 digits, 13 digits, bytes (protocol/binary/response.ts)
 *
 * `since` is a time in ms on the clock of the Redis server that stores the entry. The state was current at
 * that time or later. Two rules ensure that no cached response is too old:
 *
 *  1. On a miss, read Redis's clock first, and only then query the owner. That time becomes `since`,
 *     minus the age of the state if the owner served it from memory.
 *  2. On a hit, query the owner anyway if Redis's clock may be more than LIMITS.cachedAgeMsMax past
 *     `since`.
 *
 * A call that also returns the time costs 50% more. So for up to LIMITS.cacheClockMs, other calls extrapolate
 * from the last call that did. Counting from just before that call was sent gives an upper bound on Redis's
 * clock (rule 2); counting from just after its reply gives a lower bound (rule 1).
 *
 * No delay can make an old state look fresh: neither a process that stalled before it wrote the entry, nor a
 * stalled Redis, nor a change that was never written.
 *
 * A change replaces the entry but keeps its `since`, which is safe because the newer state was current later.
 * The revision is the number of the slot's last effect, and keeps growing across owners. A write with a lower
 * revision than the entry's is ignored. An entry is kept until any delayed write of an older state would
 * itself be too old to be served.
 */
import { Buffer } from 'node:buffer';

/** The times of a cache. A server uses those in LIMITS. */
export type CacheTimes = Readonly<Record<'cachedAgeMsMax' | 'cacheRenewMs' | 'cacheCallMsMax', number>>;

const REVISION_DIGITS = 16;
const SINCE_DIGITS = 13;
const ZERO = 0x30;
export const ENTRY_HEAD_BYTES = REVISION_DIGITS + SINCE_DIGITS;

/** Number of hash tags. Each server of a Redis cluster gets many tags, which spreads the load evenly. */
export const TAGS = 64;

/**
 * The `since` of an update to an existing entry. If there is no entry to update, the state is never served.
 */
export const NEVER_MS = 0;

/** KEYS: entries. Returns the time of Redis in ms, and each entry or nil. */
export const READ_SCRIPT = `
local time = redis.call('TIME')
return {time[1] * 1000 + math.floor(time[2] / 1000), unpack(redis.call('MGET', unpack(KEYS)))}`;

/**
 * KEYS are the keys, and ARGV has the entry for each. If Redis has no memory for a new state, the old state
 * is deleted. Heads consist of digits, so comparing them as strings compares revision and then since.
 */
export const writeScript = (lifetimeMs: number): string => `
local failed
for i, key in ipairs(KEYS) do
  local entry = ARGV[i]
  local head, old = string.sub(entry, 1, ${ENTRY_HEAD_BYTES}), redis.call('GETRANGE', key, 0, ${ENTRY_HEAD_BYTES - 1})
  if head > old then
    local oldSince = string.sub(old, ${REVISION_DIGITS + 1})
    if oldSince > string.sub(head, ${REVISION_DIGITS + 1}) then
      entry = string.sub(head, 1, ${REVISION_DIGITS}) .. oldSince .. string.sub(entry, ${ENTRY_HEAD_BYTES + 1})
    end
    local reply = redis.pcall('SET', key, entry, 'PX', ${lifetimeMs})
    if reply.err then
      failed = reply
      redis.call('DEL', key)
    end
  end
end
return failed or redis.status_reply('OK')`;

/** The common prefix of all keys with this tag. */
export function keyPrefix(cluster: string, tag: number): string {
  return `holdfast1:${cluster}:{${tag}}:`;
}

/** Builds an entry from the state in bytes[at, end). */
export function entryOf(
  revision: number,
  sinceMs: number,
  bytes: Uint8Array,
  at: number,
  end: number,
): Buffer {
  const entry = Buffer.allocUnsafe(ENTRY_HEAD_BYTES + end - at);
  writeDigits(entry, 0, REVISION_DIGITS, revision);
  writeDigits(entry, REVISION_DIGITS, ENTRY_HEAD_BYTES, sinceMs);
  entry.set(bytes.subarray(at, end), ENTRY_HEAD_BYTES);
  return entry;
}

/** Writes a revision or time with leading zeros, so that string order equals numeric order. */
function writeDigits(entry: Buffer, from: number, to: number, value: number): void {
  for (let at = to - 1, rest = value; at >= from; at--) {
    const next = Math.floor(rest / 10);
    entry[at] = ZERO + (rest - 10 * next);
    rest = next;
  }
}

/** Returns NaN if the entry was not written by Holdfast. */
function readDigits(entry: Buffer, from: number, to: number): number {
  let value = 0;
  for (let at = from; at < to; at++) {
    const digit = entry[at] - ZERO;
    value = digit >= 0 && digit <= 9 ? 10 * value + digit : NaN;
  }
  return value;
}

/** False if the entry only marks that the state has changed. */
export function hasState(entry: Buffer): boolean {
  return entry.length > ENTRY_HEAD_BYTES;
}

export function revisionOf(entry: Buffer): number {
  return readDigits(entry, 0, REVISION_DIGITS);
}

export function sinceOf(entry: Buffer): number {
  return readDigits(entry, REVISION_DIGITS, ENTRY_HEAD_BYTES);
}
