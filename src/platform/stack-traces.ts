/**
 * Maps stack traces to the source files. The program runs as a bundle (tools/bundle.js), whose source maps
 * are read only when a trace is formatted. Node's built-in support would read them all at every start.
 */
import { readFileSync } from 'node:fs';
import { SourceMap } from 'node:module';
import { fileURLToPath } from 'node:url';

/** A location in a file of the bundle. */
const LOCATION = /(file:\S+\/bundle\/[\w-]+\.js):(\d+):(\d+)/;

const maps = new Map<string, SourceMap>();

Error.prepareStackTrace = (error, frames) => {
  const lines = frames.map((frame) => `    at ${String(frame)}`);
  // Node formats the trace of every failed write, as to a peer that has died. Reading a map would delay the failover.
  const isFailedWrite = (error as NodeJS.ErrnoException).syscall === 'write';
  return [
    headOf(error),
    ...(isFailedWrite ? lines : lines.map((line) => line.replace(LOCATION, sourceOf))),
  ].join('\n');
};

/** An error can have any `message`, even one that can't be converted to a string. */
function headOf(error: Error): string {
  try {
    return String(error);
  } catch {
    return 'Error';
  }
}

/** Returns the location unchanged if the source map has no entry for it. */
function sourceOf(location: string, file: string, line: string, column: string): string {
  try {
    let map = maps.get(file);
    if (map === undefined) {
      map = new SourceMap(JSON.parse(readFileSync(`${fileURLToPath(file)}.map`, 'utf8')));
      maps.set(file, map);
    }
    const entry = map.findEntry(Number(line) - 1, Number(column) - 1);
    if (!('originalSource' in entry)) return location;
    const source = new URL(entry.originalSource, file);
    return `${fileURLToPath(source)}:${entry.originalLine + 1}:${entry.originalColumn + 1}`;
  } catch {
    return location;
  }
}
