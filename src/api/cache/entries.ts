/**
 * The entries in Redis, and the scripts that read and write them.
 *
 *   key   := holdfast1:CLUSTER:{TAG}:NAME     TAG is a part of the name's hash: in a Redis
 *                                             cluster, keys of one tag are on one server
 *   entry := revision since state             16 digits, 13 digits, bytes (protocol/binary/response.ts)
 *
 * `since` is a time on the clock of the Redis that has the entry, in ms. The state was
 * true then or later, and that is why no cached answer is too old:
 *
 *  1. Who finds no entry learns the time of Redis, and only then asks the owner. This
 *     time becomes `since`, less the age of the state if the owner tells it from memory.
 *  2. Who finds an entry asks the owner if the time of Redis may be more than
 *     LIMITS.cachedAgeMsMax after `since`.
 *
 * A call that also tells the time costs half as much again. So the others count on from the
 * last one that did, for up to LIMITS.cacheClockMs: from the moment before it was sent for
 * the latest time that it can be at Redis now (2), from the moment after its reply for the
 * earliest (1).
 *
 * Nothing in between can make an old state look new: not a process that stood still before
 * it wrote the entry, nor a Redis that did, nor a change that was never written.
 *
 * A change replaces the entry, but keeps its `since`, because a newer state was true
 * later. The revision is the number of the slot's last effect, which each owner continues.
 * A write with a lower revision than the entry's does nothing. Entries are kept until
 * writes with older states are too old themselves.
 */
import { Buffer } from 'node:buffer';
import { LIMITS } from '../../platform/limits.ts';

const REVISION_DIGITS = 16;
const SINCE_DIGITS = 13;
const ZERO = 0x30;
export const ENTRY_HEAD_BYTES = REVISION_DIGITS + SINCE_DIGITS;

/** Tags of a cluster's keys. Each server of a Redis cluster has many of them, so that they share the work. */
export const TAGS = 64;

/** For a state that replaces another one: alone, it is never shown. */
export const NEVER_MS = 0;

/** KEYS: entries. Returns the time of Redis in ms, and each entry or nil. */
export const READ_SCRIPT = `
local time = redis.call('TIME')
return {time[1] * 1000 + math.floor(time[2] / 1000), unpack(redis.call('MGET', unpack(KEYS)))}`;

/**
 * KEYS, and in ARGV the entry for each. If there is no room for a new state, the old one is
 * removed. The heads are digits, so the order of the texts is that of revision and since.
 */
export const WRITE_SCRIPT = `
local failed
for i, key in ipairs(KEYS) do
  local entry = ARGV[i]
  local head, old = string.sub(entry, 1, ${ENTRY_HEAD_BYTES}), redis.call('GETRANGE', key, 0, ${ENTRY_HEAD_BYTES - 1})
  if head > old then
    local oldSince = string.sub(old, ${REVISION_DIGITS + 1})
    if oldSince > string.sub(head, ${REVISION_DIGITS + 1}) then
      entry = string.sub(head, 1, ${REVISION_DIGITS}) .. oldSince .. string.sub(entry, ${ENTRY_HEAD_BYTES + 1})
    end
    local reply = redis.pcall('SET', key, entry, 'PX', ${LIMITS.cachedAgeMsMax})
    if reply.err then
      failed = reply
      redis.call('DEL', key)
    end
  end
end
return failed or redis.status_reply('OK')`;

/** What the keys of a tag begin with. */
export function keyPrefix(cluster: string, tag: number): string {
  return `holdfast1:${cluster}:{${tag}}:`;
}

/** The state in bytes[at, end) as an entry. */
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

/** Writes a revision or time with zeros in front, so that the order of the texts is that of the numbers. */
function writeDigits(entry: Buffer, from: number, to: number, value: number): void {
  for (let at = to - 1, rest = value; at >= from; at--) {
    const next = Math.floor(rest / 10);
    entry[at] = ZERO + (rest - 10 * next);
    rest = next;
  }
}

/** NaN: the entry is not from Holdfast. */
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
