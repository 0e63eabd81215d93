/**
 * Compiles src/ to dist/, bundles the program for a quick start and src/console/ for browsers. The new output
 * replaces dist/ only when it is complete. So files without a source disappear, and a failed build keeps the
 * last good output.
 *
 *   node tools/build.js [--if-possible]     in a checkout, do nothing if TypeScript is not installed
 *                       [--if-changed]      only record the commit if dist/ was built from the same files
 *                       [--no-check]        skip the type check
 */
import { spawnSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import {
  chmodSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { dirname, join, relative, sep } from 'node:path';
import { fileURLToPath } from 'node:url';
import { gzipSync } from 'node:zlib';
import { bundleProgram, NOT_BUILT } from './bundle.js';
import { bundleLoadtest } from './bundle-loadtest.js';
import { commitOf } from './commit.js';
import { inlineNodeTransport } from './inline-node-transport.js';
import { licensesOf } from './licenses.js';

const root = fileURLToPath(new URL('..', import.meta.url));
const compiler = join(root, 'node_modules', 'typescript', 'bin', 'tsc');

if (!existsSync(compiler)) {
  console.error('holdfast: cannot build without TypeScript; install it with npm ci, without --omit=dev');
  // Bun runs this in a dependency from Git, and hides the output of a script that succeeds.
  const isEmptyDependency =
    root.split(sep).includes('node_modules') && !existsSync(join(root, 'dist', 'bundle'));
  if (isEmptyDependency) console.error(NOT_BUILT);
  process.exit(process.argv.includes('--if-possible') && !isEmptyDependency ? 0 : 1);
}

/** Packages whose code is in the bundle. */
const BUNDLED = ['preact', 'uplot'];

/**
 * Writes each file twice: as it is, and compressed, as the server sends it.
 *
 * @param {string} source
 * @param {string} target
 */
async function buildConsole(source, target) {
  const { build } = await import('esbuild');
  await build({
    entryPoints: [join(source, 'main.tsx'), join(source, 'main.css')],
    outdir: target,
    bundle: true,
    minify: true,
    format: 'iife',
    target: 'es2022',
    jsx: 'automatic',
    jsxImportSource: 'preact',
    logLevel: 'warning',
  });
  for (const name of ['index.html', 'icon.svg'])
    writeFileSync(join(target, name), readFileSync(join(source, name)));
  for (const name of readdirSync(target)) {
    writeFileSync(join(target, `${name}.gz`), gzipSync(readFileSync(join(target, name)), { level: 9 }));
  }
  writeFileSync(join(target, 'LICENSES.txt'), licensesOf(root, 'main.js', BUNDLED));
}

/** Hashes the contents, because modification times are meaningless after a checkout or a copy. */
function hashOfSources() {
  const sources = ['src', 'loadtest']
    .flatMap((folder) => readdirSync(join(root, folder), { recursive: true, withFileTypes: true }))
    .filter((entry) => entry.isFile())
    .map((entry) => relative(root, join(entry.parentPath, entry.name)));
  const tools = [
    'build',
    'bundle',
    'bundle-loadtest',
    'in-function',
    'inline-node-transport',
    'lazy-builtins',
    'licenses',
  ].map((name) => `tools/${name}.js`);
  const settings = ['package-lock.json', ...tools, 'tsconfig.build.json', 'tsconfig.json'];
  const hash = createHash('sha256');
  for (const name of [...sources.sort(), ...settings]) {
    const text = readFileSync(join(root, name));
    hash.update(`${name} ${text.length}\n`).update(text);
  }
  return hash.digest('hex');
}

const commit = commitOf(root);

/**
 * Records the commit for src/platform/version.ts.
 *
 * @param {string} folder
 */
function stamp(folder) {
  const file = join(folder, 'commit.txt');
  if (commit === undefined) {
    console.error('holdfast: the commit of this build is unknown; set HOLDFAST_BUILD_COMMIT to record it');
    rmSync(file, { force: true });
  } else if (!existsSync(file) || readFileSync(file, 'utf8') !== `${commit}\n`) {
    writeFileSync(file, `${commit}\n`);
  }
}

const fresh = join(root, `dist.${process.pid}`);
const dist = join(root, 'dist');
/** Records which sources dist/ was built from. The file is outside dist/, because dist/ is published. */
const builtFrom = join(root, 'build', 'dist.sha256');
const sources = hashOfSources();
if (process.argv.includes('--if-changed') && existsSync(join(dist, 'bundle')) && existsSync(builtFrom)) {
  if (readFileSync(builtFrom, 'utf8') === sources) {
    stamp(dist);
    process.exit(0);
  }
}
try {
  const args = [compiler, '-p', join(root, 'tsconfig.build.json'), '--outDir', fresh];
  if (process.argv.includes('--no-check')) args.push('--noCheck');
  const run = spawnSync(process.execPath, args, { cwd: root, stdio: 'inherit' });
  if (run.status !== 0) {
    process.exitCode = run.status ?? 1;
  } else {
    await buildConsole(join(root, 'src', 'console'), join(fresh, 'console'));
    await bundleProgram(root, fresh);
    await bundleLoadtest(root, join(fresh, 'loadtest'));
    await inlineNodeTransport(root, join(fresh, 'client'));
    stamp(fresh);
    chmodSync(join(fresh, 'cli', 'main.js'), 0o755);
    rmSync(builtFrom, { force: true });
    rmSync(dist, { recursive: true, force: true });
    renameSync(fresh, dist);
    mkdirSync(dirname(builtFrom), { recursive: true });
    writeFileSync(builtFrom, sources);
  }
} finally {
  rmSync(fresh, { recursive: true, force: true });
}
