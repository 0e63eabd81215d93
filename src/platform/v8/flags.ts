import { setFlagsFromString } from 'node:v8';

/** Sets a flag that only tunes V8. Bun has another engine, and some of its versions throw for any flag. */
export function tuneV8(flag: string): void {
  if (process.versions['bun'] === undefined) setFlagsFromString(flag);
}
