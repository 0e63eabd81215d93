/**
 * Reads hand-written text files, so that no other code has to handle encodings:
 *
 *   UTF-8, with or without a byte-order mark ─► text
 *   UTF-16 with one (Windows' "Unicode")     ─► text
 *   anything else (Windows-1252, …)          ─► rejected: guessing would turn one name into another
 *
 * The returned text uses `\n` as line end, whatever the file uses.
 */
import { closeSync, fstatSync, openSync, readSync } from 'node:fs';
import { LIMITS } from '../limits.ts';
import { ConfigError } from './error.ts';

/**
 * @param what the kind of file, for messages ("the shards file")
 * @throws ConfigError that names the file and the line that is not text. It
 * shows none of the content.
 */
export function readText(path: string, what: string, bytesMax: number = LIMITS.settingsFileBytesMax): string {
  const bytes = readBytes(path, what, bytesMax);
  const encoding = encodingOf(bytes);
  let text: string;
  try {
    text = decode(bytes, encoding, true);
  } catch {
    const line = lineOf(decode(bytes, encoding, false), '\ufffd');
    throw new ConfigError(`${path}: ${what} is not valid ${encoding} in line ${line}; save it as UTF-8`);
  }
  return withoutNul(text, path, what);
}

/**
 * Reads a PEM file. Only its blocks matter, and they are ASCII; comments beside
 * them may be in any encoding.
 *
 * @throws ConfigError as `readText` does
 */
export function readPem(path: string, what: string): string {
  const bytes = readBytes(path, what, LIMITS.settingsFileBytesMax);
  const text = decode(bytes, encodingOf(bytes), false);
  if (text.includes('\0') && !text.replaceAll('\0', '').includes('-----BEGIN')) {
    throw new ConfigError(`${path}: ${what} is not in PEM, which is text; openssl can convert it`);
  }
  return withoutNul(text, path, what);
}

/** Reads at most `bytesMax` bytes, also from a pipe, whose size is unknown. */
function readBytes(path: string, what: string, bytesMax: number): Uint8Array {
  let file: number | undefined;
  try {
    file = openSync(path, 'r');
    const stat = fstatSync(file);
    if (stat.isDirectory()) throw new ConfigError(`${path}: ${what} is a folder; allowed: a file`);
    const chunks: Uint8Array[] = [];
    let size = 0;
    for (;;) {
      const chunk = new Uint8Array(Math.max(stat.size - size, 0) + 4_096);
      const count = readSync(file, chunk, 0, Math.min(chunk.length, bytesMax + 1 - size), null);
      if (count === 0) return Buffer.concat(chunks);
      chunks.push(chunk.subarray(0, count));
      size += count;
      if (size > bytesMax) {
        throw new ConfigError(`${path}: ${what} is too large; allowed: at most ${bytesMax} bytes`);
      }
    }
  } catch (error) {
    if (error instanceof ConfigError) throw error;
    throw new ConfigError(`${path}: ${what} cannot be read: ${(error as Error).message}`);
  } finally {
    if (file !== undefined) closeSync(file);
  }
}

type Encoding = 'UTF-8' | 'UTF-16LE' | 'UTF-16BE';

/** Returns the encoding that the byte-order mark declares. */
function encodingOf([first, second]: Uint8Array): Encoding {
  if (first === 0xff && second === 0xfe) return 'UTF-16LE';
  if (first === 0xfe && second === 0xff) return 'UTF-16BE';
  return 'UTF-8';
}

/** Also removes byte-order marks at the start of later lines, which concatenated files contain. */
function decode(bytes: Uint8Array, encoding: Encoding, fatal: boolean): string {
  const text = new TextDecoder(encoding, { fatal }).decode(bytes);
  return text.replaceAll(/\r\n?/g, '\n').replaceAll(/^\ufeff+/gm, '');
}

/** Rejects zero bytes, which indicate UTF-16 without a byte-order mark, UTF-32, or a binary file. */
function withoutNul(text: string, path: string, what: string): string {
  if (!text.includes('\0')) return text;
  const line = lineOf(text, '\0');
  throw new ConfigError(
    `${path}: ${what} has a zero byte in line ${line}, as UTF-16 and binary files do; save it as UTF-8`,
  );
}

function lineOf(text: string, character: string): number {
  return text.slice(0, text.indexOf(character)).split('\n').length;
}
