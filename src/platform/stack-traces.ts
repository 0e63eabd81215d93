/**
 * Lets stack traces name the sources. The program runs as a bundle (tools/bundle.js), whose source maps
 * are read only when there is a trace to write: Node's own way would read all of them at each start.
 */
import { readFileSync } from 'node:fs';
import { SourceMap } from 'node:module';
import { fileURLToPath } from 'node:url';

/** A place in a file of the bundle. */
const PLACE = /(file:\S+\/bundle\/[\w-]+\.js):(\d+):(\d+)/;

const maps = new Map<string, SourceMap>();

Error.prepareStackTrace = (error, frames) =>
  [headOf(error), ...frames.map((frame) => `    at ${String(frame).replace(PLACE, sourceOf)}`)].join('\n');

/** Errors may have any `message`, even one that can't be text. */
function headOf(error: Error): string {
  try {
    return String(error);
  } catch {
    return 'Error';
  }
}

/** Returns the place as it is if it has no source. */
function sourceOf(place: string, file: string, line: string, column: string): string {
  try {
    let map = maps.get(file);
    if (map === undefined) {
      map = new SourceMap(JSON.parse(readFileSync(`${fileURLToPath(file)}.map`, 'utf8')));
      maps.set(file, map);
    }
    const entry = map.findEntry(Number(line) - 1, Number(column) - 1);
    if (!('originalSource' in entry)) return place;
    const source = new URL(entry.originalSource, file);
    return `${fileURLToPath(source)}:${entry.originalLine + 1}:${entry.originalColumn + 1}`;
  } catch {
    return place;
  }
}
