/** Generates or reads the lock names of a run. */
import { ConfigError } from '../src/platform/config/error.ts';
import { readText } from '../src/platform/config/text-file.ts';
import type { LoadSettings } from './settings.ts';

export interface Names {
  /** Every name has this many bytes. */
  readonly nameBytes: number;
  nameOf(index: number): string;
}

const DIGITS = 8;
/** Enough for a million names of about 250 bytes, and close to V8's maximum string length. */
const FILE_BYTES_MAX = 256 * 1024 * 1024;

/**
 * Returns, for each name, the index in `servers` of the server that owns it; undefined without an owners file.
 *
 * @param count the number of names of this process
 */
export function ownersOf(settings: LoadSettings, count: number): number[] | undefined {
  const { ownersFile, process, areNamesShared } = settings;
  if (ownersFile === undefined) return undefined;
  const first = areNamesShared ? 0 : process * count;
  const lines = readText(ownersFile, 'the owners file', FILE_BYTES_MAX).split('\n');
  return lines.slice(first, first + count).map(Number);
}

export function readNames(path: string): string[] {
  const text = readText(path, 'the names file', FILE_BYTES_MAX).replace(/\n+$/, '');
  return text === '' ? [] : text.split('\n');
}

/** Returns the `count` names of this process. */
export function namesOf(settings: LoadSettings, count: number): Names {
  const { namesFile, prefix = '', run, process, areNamesShared } = settings;
  if (namesFile === undefined) {
    const start = `${prefix}${run}-${areNamesShared ? 'all' : process}-`;
    const nameOf = (index: number): string => start + String(index).padStart(DIGITS, '0');
    return { nameBytes: Buffer.byteLength(start) + DIGITS, nameOf };
  }
  const all = readNames(namesFile);
  const first = areNamesShared ? 0 : process * count;
  const own = all.slice(first, first + count);
  const nameBytes = Buffer.byteLength(own[0] ?? '');
  if (own.length < count) {
    throw new ConfigError(`${namesFile}: the names file has ${all.length} names; needed: ${first + count}`);
  }
  const other = own.findIndex((name) => Buffer.byteLength(name) !== nameBytes);
  if (other >= 0) {
    const line = first + other + 1;
    throw new ConfigError(
      `${namesFile}: line ${line} is not as long as the others; allowed: names of ${nameBytes} bytes`,
    );
  }
  return { nameBytes: Buffer.byteLength(prefix) + nameBytes, nameOf: (index) => prefix + own[index] };
}
