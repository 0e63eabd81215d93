/**
 * Packs src/client/ as a package of its own, `holdfast-client-<version>.tgz`.
 *
 *   node tools/pack-client.js [folder]     default: the repository's root
 *
 * In the package:
 *
 *   cjs/        CommonJS, and the only type declarations
 *   esm/        ES modules, only for bundlers, with their own copy of `ws`
 *   NAME.js     an entry point for `require`; in the root, where resolvers that ignore `exports` look
 *   NAME.mjs    an entry point for `import`
 *
 * Both kinds of entry points load cjs/. So a process has one copy of the client, however its modules load
 * the package.
 */
import { execFileSync, execSync } from 'node:child_process';
import {
  copyFileSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  realpathSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { createRequire } from 'node:module';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import { transformSync } from 'esbuild';
import { inlineNodeTransport } from './inline-node-transport.js';
import { mergeModules } from './merge-modules.js';

const root = fileURLToPath(new URL('..', import.meta.url));
const compiler = join(root, 'node_modules', 'typescript', 'bin', 'tsc');
const source = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'));

/** For each entry point, its module in src/client/. */
const ENTRIES = {
  index: 'index',
  http: 'http-link',
  fence: 'fence/index',
  redlock: 'redlock/redlock',
  testing: 'testing/fake-service',
};

/** The declarations need these, and a project with an older `target` does not have them. */
const LIBS = ['es2022', 'esnext.disposable'].map((lib) => `/// <reference lib="${lib}" />`);

/**
 * @param {string} folder
 * @param {string[]} flags
 */
function compile(folder, ...flags) {
  const args = [compiler, '-p', join(root, 'tools', 'client-package'), '--outDir', folder, ...flags];
  execFileSync(process.execPath, args, { stdio: 'inherit' });
}

/**
 * The compiler leaves `.ts` in the imports of declarations, which TypeScript before 5.0 rejects.
 *
 * @param {string} folder
 */
function renameImports(folder) {
  for (const name of readdirSync(folder, { recursive: true, encoding: 'utf8' })) {
    if (!name.endsWith('.d.ts')) continue;
    const text = readFileSync(join(folder, name), 'utf8');
    writeFileSync(join(folder, name), text.replaceAll(/(['"]\.\.?\/[\w./-]+)\.ts(['"])/g, '$1.js$2'));
  }
}

/**
 * Deletes the declarations that no entry point's types lead to. Users can't import those modules.
 *
 * @param {string} folder
 */
function dropInternalTypes(folder) {
  const entries = Object.values(ENTRIES).map((module) => join(folder, `${module}.d.ts`));
  const args = [compiler, '--ignoreConfig', '--listFilesOnly', '--noLib', ...entries];
  const listed = execFileSync(process.execPath, args, { encoding: 'utf8' }).trim().split(/\r?\n/);
  const used = new Set(listed.map((path) => realpathSync(path)));
  for (const name of readdirSync(folder, { recursive: true, encoding: 'utf8' })) {
    const path = realpathSync(join(folder, name));
    if (path.endsWith('.d.ts') && !used.has(path)) rmSync(path);
  }
}

/**
 * Deletes what is left of the modules that have only types. Each would take a block of the user's disk.
 *
 * @param {string} folder
 */
function dropEmptyModules(folder) {
  for (const name of readdirSync(join(folder, 'esm'), { recursive: true, encoding: 'utf8' })) {
    if (!name.endsWith('.js') || readFileSync(join(folder, 'esm', name), 'utf8').trim() !== 'export {};')
      continue;
    for (const kind of ['cjs', 'esm']) rmSync(join(folder, kind, name));
  }
}

/**
 * Prints the modules again with half the compiler's indentation, which makes them smaller and keeps them readable.
 *
 * @param {string} folder
 */
function reindent(folder) {
  for (const name of readdirSync(folder, { recursive: true, encoding: 'utf8' })) {
    const path = join(folder, name);
    if (name.endsWith('.js')) writeFileSync(path, transformSync(readFileSync(path, 'utf8')).code);
  }
}

/**
 * Lists each export by name: Node and type checkers find them by reading the file, and `export *` would
 * also export the marker `__esModule`.
 *
 * @param {string} folder
 * @param {string} name
 * @param {string} module
 */
function writeEntry(folder, name, module) {
  const path = `./cjs/${module}.js`;
  const exported = Object.keys(createRequire(join(folder, 'package.json'))(path));
  const files = {
    [`${name}.js`]: [
      "Object.defineProperty(exports, '__esModule', { value: true });",
      ...exported.map((one) => `exports.${one} = require('${path}').${one};`),
    ],
    [`${name}.mjs`]: [`export { ${exported.filter((one) => one !== 'default').join(', ')} } from '${path}';`],
    [`${name}.d.ts`]: [...LIBS, `export * from '${path}';`],
    [`${name}.d.mts`]: [...LIBS, `export * from '${path}';`],
  };
  if (exported.includes('default')) {
    // Runtimes disagree about the default export of a CommonJS module, so it travels under a name.
    const stem = `./cjs/${name}-default`;
    files[`${stem}.js`] = [`exports.value = require('./${module}.js').default;`];
    files[`${stem}.d.ts`] = [`export { default as value } from './${module}.js';`];
    for (const ending of ['mjs', 'd.ts', 'd.mts']) {
      files[`${name}.${ending}`].push(`export { value as default } from '${stem}.js';`);
    }
  }
  for (const [file, lines] of Object.entries(files))
    writeFileSync(join(folder, file), `${lines.join('\n')}\n`);
}

/** @param {string} folder relative to the package.json that gets the field */
function browserField(folder) {
  return { [`${folder}/any-socket.js`]: `${folder}/web-socket.js` };
}

function manifest() {
  const exports = Object.keys(ENTRIES).map((name) => {
    const bundled = `./esm/${name}.js`;
    const conditions = {
      import: { types: `./${name}.d.mts`, module: bundled, default: `./${name}.mjs` },
      require: { types: `./${name}.d.ts`, module: bundled, default: `./${name}.js` },
    };
    return [name === 'index' ? '.' : `./${name}`, conditions];
  });
  return {
    name: 'holdfast-client',
    version: source.version,
    description: 'The client of the Holdfast lock service, with fencing helpers and a fake service for tests',
    license: source.license,
    type: 'commonjs',
    engines: source.engines,
    main: './index.js',
    types: './index.d.ts',
    exports: { ...Object.fromEntries(exports), './package.json': './package.json' },
    browser: { ...browserField('./cjs/transport'), ...browserField('./esm') },
    sideEffects: false,
    dependencies: { ws: source.dependencies.ws },
  };
}

/**
 * @param {string} folder
 * @param {object} contents
 */
function writeManifest(folder, contents) {
  writeFileSync(join(folder, 'package.json'), `${JSON.stringify(contents, undefined, 2)}\n`);
}

const destination = resolve(process.argv[2] ?? root);
const folder = mkdtempSync(join(tmpdir(), 'holdfast-client-'));
try {
  compile(join(folder, 'cjs'), '--module', 'commonjs', '--declaration', '--emitDeclarationOnly');
  compile(join(folder, 'cjs'), '--module', 'commonjs', '--noCheck', '--removeComments');
  compile(join(folder, 'esm'), '--module', 'es2022', '--noCheck', '--removeComments');
  rmSync(join(folder, 'esm', 'transport', 'node'), { recursive: true });
  mkdirSync(join(folder, 'esm', 'transport', 'node'));
  await inlineNodeTransport(root, join(folder, 'esm'));
  renameImports(join(folder, 'cjs'));
  dropInternalTypes(join(folder, 'cjs'));
  dropEmptyModules(folder);
  reindent(join(folder, 'cjs'));
  await mergeModules(join(folder, 'esm'), ENTRIES);
  writeManifest(folder, manifest());
  // Bundlers read these fields from the package.json that is nearest to a file.
  writeManifest(join(folder, 'esm'), { type: 'module', browser: browserField('.'), sideEffects: false });
  for (const [name, module] of Object.entries(ENTRIES)) writeEntry(folder, name, module);
  copyFileSync(join(root, 'tools', 'client-package', 'README.md'), join(folder, 'README.md'));
  copyFileSync(join(root, 'LICENSE'), join(folder, 'LICENSE'));
  // Through a shell, because npm is a batch file on Windows.
  execSync('npm pack --loglevel=error', { cwd: folder, stdio: ['ignore', 'ignore', 'inherit'] });
  const tarball = `holdfast-client-${source.version}.tgz`;
  copyFileSync(join(folder, tarball), join(destination, tarball));
  console.log(join(destination, tarball));
} finally {
  rmSync(folder, { recursive: true, force: true });
}
