/**
 * Bundles the program for a quick start: loading hundreds of modules takes each thread
 * longer than all that they do at first. The bundle has Holdfast's own modules and the
 * packages that every start needs; other packages are loaded from node_modules/.
 *
 * The compiled modules stay where they are, for those who import them. Only the files where
 * threads begin are replaced, by a line that loads their part of the bundle.
 */
import { readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join, posix, relative, sep } from 'node:path';
import { licensesOf } from './licenses.js';

/** The shell runs these lines and replaces itself with Node, to which each is a string and a comment. */
const LAUNCHER = readFileSync(new URL('../src/cli/launcher.sh', import.meta.url), 'utf8')
  .replaceAll(/^ *#.*\n/gm, '')
  .replaceAll(/^(?=.)/gm, "':' //; ");

/** npm's command shim on Windows runs the program that the first line names, and there is no sh. */
const FIRST_LINES = process.platform === 'win32' ? '#!/usr/bin/env node\n' : `#!/bin/sh\n${LAUNCHER}`;

/** Where threads begin, and what stands there instead. */
const ENTRIES = {
  'cli/main.js': (bundled) => `${FIRST_LINES}import '${bundled}';\n`,
  'worker/thread.js': (bundled) => `export { default } from '${bundled}';\n`,
  'storage/keeper/thread.js': (bundled) => `import '${bundled}';\n`,
  'audit/thread.js': (bundled) => `import '${bundled}';\n`,
};

/** They bring no native code, and no files that they look for beside themselves. */
const BUNDLED = [
  '@opentelemetry/api',
  'commander',
  'jose',
  'pino',
  'pino-pretty',
  'prom-client',
  'ws',
  'yaml',
  'zod',
];

/** What bundled packages load if it is there. */
const OPTIONAL = ['bufferutil', 'utf-8-validate'];

/** CommonJS modules in the bundle call it for Node's own ones. */
const REQUIRE = `import { createRequire as requireFrom } from 'node:module'; const require = requireFrom(import.meta.url);`;

/** It awaits at its top, and only starts a command. */
const FIRST_FILE = 'cli-main.js';

/**
 * Modules find files by their own address, so each keeps the one that it has without the bundle.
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

/** @param {string} folder with the bundle */
async function putInFunctions(folder) {
  const { inFunction } = await import('./in-function.js');
  for (const name of readdirSync(folder)) {
    if (!name.endsWith('.js') || name === FIRST_FILE) continue;
    writeFileSync(join(folder, name), inFunction(name, readFileSync(join(folder, name), 'utf8')));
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
  // Threads share no modules, and a bundle for each is in fewer files than one for all.
  for (const [file, contents] of Object.entries(ENTRIES)) {
    const name = file.slice(0, -'.js'.length).replaceAll('/', '-');
    const { metafile } = await build({
      entryPoints: [{ in: join(dist, file), out: name }],
      outdir: join(dist, 'bundle'),
      // File names are hashes that include the paths from here, so no other folder counts.
      absWorkingDir: dist,
      bundle: true,
      format: 'esm',
      splitting: true,
      banner: { js: REQUIRE },
      platform: 'node',
      target: 'node20',
      external: [...Object.keys(packages).filter((one) => !BUNDLED.includes(one)), ...OPTIONAL],
      // Its ES modules would be initialized lazily and shared with the tracing chunk, which inFunction rejects.
      alias: { '@opentelemetry/api': createRequire(import.meta.url).resolve('@opentelemetry/api') },
      // It comes first in each thread.
      inject: [join(dist, 'platform', 'stack-traces.js')],
      // Less to read at each start. Names stay, for stack traces.
      minifyWhitespace: true,
      minifySyntax: true,
      // Node prints the line where an error ended the process.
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
  await putInFunctions(join(dist, 'bundle'));
  writeFileSync(join(dist, 'bundle', 'LICENSES.txt'), licensesOf(root, 'The bundle', [...names].sort()));
}
