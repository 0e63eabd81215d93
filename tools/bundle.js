/**
 * Bundles the program for a quick start: each thread would spend more time loading hundreds of modules than
 * on the rest of its startup. The bundle contains Holdfast's own modules and the packages that every start
 * needs; other packages are loaded from node_modules/.
 *
 * The compiled modules are kept, for programs that import them. Only the entry points of threads are
 * replaced, each by a line that loads its part of the bundle.
 */
import { readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join, posix, relative, sep } from 'node:path';
import { licensesOf } from './licenses.js';

/**
 * The shell runs these lines and then executes Node. To Node, each line is a string followed by a comment.
 */
const LAUNCHER = readFileSync(new URL('../src/cli/launcher.sh', import.meta.url), 'utf8')
  .replaceAll(/^ *#.*\n/gm, '')
  .replaceAll(/^(?=.)/gm, "':' //; ");

/** npm's command shim on Windows runs the program that the first line names, and there is no sh. */
const FIRST_LINES = process.platform === 'win32' ? '#!/usr/bin/env node\n' : `#!/bin/sh\n${LAUNCHER}`;

/** What the command prints without a build. tools/build.js prints it too. */
export const NOT_BUILT =
  'holdfast: this copy is not built. In a checkout, run npm ci. A package manager cannot build Holdfast from ' +
  'a Git URL without install scripts and development dependencies: install the tarball holdfast-VERSION.tgz ' +
  'instead, which npm run pack:server writes in a checkout';

/** An older Node would start the server, and fail only at the first request that needs something new. */
const NODE_MIN = 26;

/**
 * The command is the only file of dist/ that is committed. An install from Git that skips the build runs none of
 * our code, so only the command can report it. Without the file, `npx holdfast` would look in the registry.
 *
 * @param {string} bundled
 */
function command(bundled) {
  return `${FIRST_LINES}// Written by tools/bundle.js, which says why this file is committed.
if (Number.parseInt(process.versions.node) < ${NODE_MIN} && !process.versions.bun) {
  console.error(\`holdfast: this needs Node ${NODE_MIN} or newer, and \${process.execPath} is \${process.versions.node}\`);
  process.exit(69);
}
if (!process.getBuiltinModule('node:fs').existsSync(new URL('${bundled}', import.meta.url))) {
  console.error('${NOT_BUILT}');
  process.exit(69);
}
(await import('../platform/compile-cache.js')).useCompileCache();
await import('${bundled}');
`;
}

/** The entry points of threads, and the code that replaces each one. */
const ENTRIES = {
  'cli/main.js': command,
  'worker/thread.js': (bundled) => `export { default } from '${bundled}';\n`,
  'storage/keeper/thread.js': (bundled) => `import '${bundled}';\n`,
  'audit/thread.js': (bundled) => `import '${bundled}';\n`,
  'cli/client/run/guard.js': (bundled) => `import '${bundled}';\n`,
  'cli/client/run/spawn-thread.js': (bundled) => `import '${bundled}';\n`,
};

/** These packages have no native code, and load no files relative to their own location. */
const BUNDLED = [
  '@opentelemetry/api',
  'commander',
  'get-east-asian-width',
  'jose',
  'pino',
  'pino-pretty',
  'prom-client',
  'ws',
  'yaml',
  'zod',
];

/** Packages that bundled packages load if they are installed. */
export const OPTIONAL = ['bufferutil', 'utf-8-validate'];

/** CommonJS modules in the bundle need `require` for Node's built-in modules. */
export const REQUIRE = `import { createRequire as requireFrom } from 'node:module'; const require = requireFrom(import.meta.url);`;

/** This file is not wrapped in a function: it uses top-level await, and only starts a command. */
const FIRST_FILE = 'cli-main.js';

/**
 * Modules locate files with `import.meta.url`, so each module keeps the URL that it has outside the bundle.
 *
 * @param {string} dist
 * @returns {import('esbuild').Plugin}
 */
function ownAddresses(dist) {
  return {
    name: 'own addresses',
    setup({ onLoad }) {
      onLoad({ filter: /\.js$/ }, ({ path }) => {
        const file = relative(dist, path).split(sep).join('/');
        if (file.startsWith('../')) return undefined;
        const address = `new URL('../${file}', import.meta.url).href`;
        return { contents: readFileSync(path, 'utf8').replaceAll('import.meta.url', address) };
      });
    },
  };
}

/** @param {string} folder contains the bundle */
async function rewriteModules(folder) {
  const { withLazyBuiltins } = await import('./lazy-builtins.js');
  const { inFunction } = await import('./in-function.js');
  for (const name of readdirSync(folder)) {
    if (!name.endsWith('.js')) continue;
    const code = withLazyBuiltins(name, readFileSync(join(folder, name), 'utf8'));
    writeFileSync(join(folder, name), name === FIRST_FILE ? code : inFunction(name, code));
  }
}

/**
 * @param {string} root the folder with package.json
 * @param {string} dist the compiled modules
 */
export async function bundleProgram(root, dist) {
  const { build } = await import('esbuild');
  const manifest = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'));
  const packages = {
    ...manifest.dependencies,
    ...manifest.optionalDependencies,
    ...manifest.peerDependencies,
  };
  const names = new Set();
  // Threads share no modules at run time, and one bundle per thread needs fewer files than a common one.
  for (const [file, contents] of Object.entries(ENTRIES)) {
    const name = file.slice(0, -'.js'.length).replaceAll('/', '-');
    const { metafile } = await build({
      entryPoints: [{ in: join(dist, file), out: name }],
      outdir: join(dist, 'bundle'),
      // File names contain hashes of paths relative to this folder, so they don't depend on where the build
      // runs.
      absWorkingDir: dist,
      bundle: true,
      format: 'esm',
      splitting: true,
      banner: { js: REQUIRE },
      platform: 'node',
      target: `node${NODE_MIN}`,
      external: [...Object.keys(packages).filter((one) => !BUNDLED.includes(one)), ...OPTIONAL],
      // Its ES modules would be initialized lazily and shared with the tracing chunk, which inFunction rejects.
      alias: { '@opentelemetry/api': createRequire(import.meta.url).resolve('@opentelemetry/api') },
      // Runs first in each thread.
      inject: [join(dist, 'platform', 'stack-traces.js')],
      // Leaves less code to read at startup. Names are kept for stack traces.
      minifyWhitespace: true,
      minifySyntax: true,
      // Node prints the whole source line of an uncaught error, so keep lines short.
      lineLimit: 160,
      sourcemap: true,
      sourcesContent: false,
      metafile: true,
      plugins: [ownAddresses(dist)],
      logLevel: 'warning',
    });
    for (const path of Object.keys(metafile.inputs)) {
      const [, packageName] = /.*node_modules\/((?:@[^/]+\/)?[^/]+)/.exec(path) ?? [];
      if (packageName !== undefined) names.add(packageName);
    }
    writeFileSync(join(dist, file), contents(posix.relative(posix.dirname(file), `bundle/${name}.js`)));
    rmSync(join(dist, `${file}.map`));
  }
  await rewriteModules(join(dist, 'bundle'));
  writeFileSync(join(dist, 'bundle', 'LICENSES.txt'), licensesOf(root, 'The bundle', [...names].sort()));
}
