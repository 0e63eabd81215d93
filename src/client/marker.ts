/**
 * Names the lock that marks a firing as done. The clients of all languages must agree on it, and markers
 * outlive a deploy, so these rules can never change:
 *
 *   NAME#once=KEY      the usual form
 *   HEAD#once~DIGEST   if the usual form is too long, or would be in another place than the job's lock
 *
 * DIGEST is the SHA-256 of the usual form, and HEAD is as much of NAME as fits. Both forms begin like the
 * job's name, so an API key's prefix and a place cover them too. No job's name may contain `#once`, so no
 * two firings share a marker, and no job's lock is a marker.
 */
import { badRequest, quote, unsupportedRuntime } from './errors.ts';
import { NAME_CHARACTERS_MAX } from './limits.ts';
import { textOf, wrong } from './options.ts';
import { ENCODER } from './protocol/utf8.ts';

const SEPARATOR = '#once';

/** `name` is the full name of the job's lock, with its place. */
export async function markerOf(name: string, key: string): Promise<string> {
  if (name.includes(SEPARATOR)) throw badRequest(`the name of a job must not contain ${quote(SEPARATOR)}`);
  const keyBytes = ENCODER.encode(textOf('the key of a firing', key, NAME_CHARACTERS_MAX)).length;
  if (keyBytes === 0 || keyBytes > NAME_CHARACTERS_MAX || /[\p{Cc}\p{Cs}]/u.test(key)) {
    throw wrong('the key of a firing', `1 to ${NAME_CHARACTERS_MAX} bytes without control characters`, key);
  }
  const usual = `${name}${SEPARATOR}=${key}`;
  const bytes = ENCODER.encode(usual);
  // A colon in the key would turn such a name into that of a place.
  const mayChangePlace = name.startsWith('@') && !name.includes(':');
  if (bytes.length <= NAME_CHARACTERS_MAX && !mayChangePlace) return usual;
  const tail = `${SEPARATOR}~${await digestOf(bytes)}`;
  const { read } = ENCODER.encodeInto(name, new Uint8Array(NAME_CHARACTERS_MAX - tail.length));
  return name.slice(0, read) + tail;
}

async function digestOf(bytes: Uint8Array<ArrayBuffer>): Promise<string> {
  try {
    const digest = new Uint8Array(await crypto.subtle.digest('SHA-256', bytes));
    return Array.from(digest, (byte) => byte.toString(16).padStart(2, '0')).join('');
  } catch (error) {
    throw unsupportedRuntime('hash the long name and key of a firing', error);
  }
}
