/**
 * Reads a file that holds one secret, possibly with white space around it. The
 * secret may be binary, so no encoding is decoded: processes of every version
 * must read the same bytes.
 */
import { readFileSync, statSync } from 'node:fs';
import { ConfigError, shown } from './error.ts';

/** Larger than any secret with the white space around it. */
const FILE_BYTES_MAX = 16 * 1024;

/**
 * Returns the bytes without the white space around them. No message shows them.
 *
 * @param setting the setting that names the file, for messages ("--cluster-key")
 * @param bytes the allowed length
 * @throws ConfigError: it can't be read, or is too short or too long
 */
export function readSecret(path: string, setting: string, bytes: { min: number; max: number }): Uint8Array {
  const allowed = `a readable file with a secret of ${bytes.min}–${bytes.max} bytes`;
  let secret: Uint8Array;
  let wrong = '';
  try {
    const stat = statSync(path);
    if (!stat.isFile()) wrong = 'is not a file';
    else if (stat.size > FILE_BYTES_MAX) wrong = `has ${stat.size} bytes`;
    secret = wrong === '' ? trimmed(readFileSync(path)) : new Uint8Array(0);
  } catch (error) {
    const code = (error as NodeJS.ErrnoException).code ?? (error as Error).message;
    throw new ConfigError(`${setting} is ${shown(path)}, which cannot be read: ${code}; allowed: ${allowed}`);
  }
  if (wrong === '' && (secret.length < bytes.min || secret.length > bytes.max)) {
    wrong = `has ${secret.length} bytes excluding white space`;
  }
  if (wrong !== '')
    throw new ConfigError(`${setting} is ${shown(path)}, which ${wrong}; allowed: ${allowed}`);
  return secret;
}

/**
 * Whether a secret is text that begins with a UTF-8 or UTF-16 byte-order mark. In UTF-16 the first character
 * must also be ASCII, because two random bytes of a binary secret can look like a mark.
 */
export function hasByteOrderMark(secret: Uint8Array): boolean {
  const [a, b, c, d] = secret;
  return (
    (a === 0xef && b === 0xbb && c === 0xbf) ||
    (a === 0xff && b === 0xfe && c !== 0 && d === 0) ||
    (a === 0xfe && b === 0xff && c === 0 && d !== 0)
  );
}

function trimmed(bytes: Uint8Array): Uint8Array {
  const isSpace = (byte: number): boolean => byte === 0x20 || (byte >= 0x09 && byte <= 0x0d);
  let start = 0;
  let end = bytes.length;
  while (start < end && isSpace(bytes[start])) start++;
  while (end > start && isSpace(bytes[end - 1])) end--;
  return bytes.slice(start, end);
}
