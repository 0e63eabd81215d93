/**
 * Merges the client's ES modules into one file per entry point and a few shared chunks. A hundred small files would
 * each take a block of the user's disk.
 */
import { mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { basename, join } from 'node:path';

/**
 * The `browser` field replaces any-socket.js, and load.js is already a bundle.
 *
 * @type {import('esbuild').Plugin}
 */
const KEEP_APART = {
  name: 'keep apart',
  setup({ onResolve }) {
    onResolve({ filter: /\/(any-socket|node\/load)\.js$/ }, ({ path, kind }) =>
      kind === 'entry-point' ? undefined : { path: `./${basename(path)}`, external: true },
    );
  },
};

/**
 * @param {string} folder src/client/, compiled to ES modules. Afterwards it has no subfolders
 * @param {Record<string, string>} entries for each entry point, its module
 */
export async function mergeModules(folder, entries) {
  const { build } = await import('esbuild');
  const all = { ...entries, 'any-socket': 'transport/any-socket', 'web-socket': 'transport/web-socket' };
  const { outputFiles } = await build({
    entryPoints: Object.entries(all).map(([out, module]) => ({ in: `./${module}.js`, out })),
    absWorkingDir: folder,
    outdir: 'merged',
    bundle: true,
    splitting: true,
    write: false,
    format: 'esm',
    platform: 'neutral',
    packages: 'external',
    plugins: [KEEP_APART],
    logLevel: 'warning',
  });
  const load = { path: 'load.js', contents: readFileSync(join(folder, 'transport', 'node', 'load.js')) };
  rmSync(folder, { recursive: true });
  mkdirSync(folder);
  for (const { path, contents } of [...outputFiles, load])
    writeFileSync(join(folder, basename(path)), contents);
}
