/**
 * The simulation as one module that Node loads itself. Vitest turns every use of an import into a
 * call of a getter, which makes a seed take twice as long.
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { createRequire } from 'node:module';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { buildSync } from 'esbuild';
import type { run } from './run.ts';

export const BUNDLE_OPTIONS = {
  bundle: true,
  format: 'esm',
  platform: 'node',
  // For dependencies in CommonJS.
  banner: { js: "const require = process.getBuiltinModule('module').createRequire(import.meta.url);" },
} as const;

export function bundledRun(): typeof run {
  return (bundled('run.ts') as { run: typeof run }).run;
}

/** Returns the exports of a module in this folder. */
export function bundled(path: string): unknown {
  const folder = mkdtempSync(join(tmpdir(), 'holdfast-sim-'));
  const outfile = join(folder, 'run.mjs');
  try {
    writeBundle(fileURLToPath(new URL(path, import.meta.url)), outfile);
    return createRequire(import.meta.url)(outfile);
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
}

export function writeBundle(entry: string, outfile: string): void {
  buildSync({ ...BUNDLE_OPTIONS, entryPoints: [entry], outfile });
}
