/**
 * Bundles scripts in this folder for the processes and threads that tests start.
 * The output is under node_modules, so that imports of packages work.
 */
import { mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { buildSync } from 'esbuild';

const HERE = fileURLToPath(new URL('.', import.meta.url));
const CACHE = join(HERE, '../../../node_modules/.cache');

export interface Script {
  /** The path of the JavaScript file. */
  readonly path: string;
  remove(): void;
}

/** @param name the name of a file in this folder, without `.ts` */
export function compileScript(name: string): Script {
  mkdirSync(CACHE, { recursive: true });
  const folder = mkdtempSync(join(CACHE, 'holdfast-test-'));
  const path = join(folder, `${name}.mjs`);
  buildSync({
    entryPoints: [join(HERE, `${name}.ts`)],
    outfile: path,
    bundle: true,
    packages: 'external',
    platform: 'node',
    format: 'esm',
    target: 'node26',
  });
  return { path, remove: () => rmSync(folder, { recursive: true }) };
}
