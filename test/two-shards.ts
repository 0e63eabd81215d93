import { mkdirSync } from 'node:fs';
import { join } from 'node:path';

/** Makes a server without a shards file create `s0` and `s1` in this data folder, as versions up to 0.10.0 did. */
export function prepareTwoShards(dataFolder: string): void {
  mkdirSync(join(dataFolder, 's1'), { recursive: true });
}
