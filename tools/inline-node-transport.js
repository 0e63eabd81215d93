/**
 * Puts the client's code for Node, including `ws`, into one ES module that every bundler can handle as it is.
 * Without this step:
 *
 * - Next.js replaces the optional package `bufferutil` with an empty module, which `ws` then calls.
 * - esbuild's ES modules have no `require`, with which `ws` loads Node's modules.
 * - Rollup needs a plugin for `ws`, and can't write a single file because of the client's `import()`.
 */
import { rmSync, writeFileSync } from 'node:fs';
import { isBuiltin } from 'node:module';
import { join } from 'node:path';
import { licensesOf } from './licenses.js';

/**
 * Makes the bundle take Node's modules from the variable `builtins`.
 *
 * @param {Set<string>} names collects their names
 * @returns {import('esbuild').Plugin}
 */
function builtinsFromVariable(names) {
  return {
    name: 'builtins from a variable',
    setup({ onResolve, onLoad }) {
      onResolve({ filter: /^\w/ }, ({ path }) =>
        isBuiltin(path) ? { path: path.replace(/^(node:)?/, 'node:'), namespace: 'builtin' } : undefined,
      );
      onLoad({ filter: /^/, namespace: 'builtin' }, ({ path }) => {
        names.add(path);
        return { contents: `module.exports = builtins['${path}'];` };
      });
    },
  };
}

/**
 * @param {string} root the folder with node_modules/
 * @param {string} client src/client/, compiled to ES modules
 */
export async function inlineNodeTransport(root, client) {
  const { build } = await import('esbuild');
  const names = new Set();
  const { outputFiles } = await build({
    entryPoints: ['src/client/transport/node/load.ts'],
    absWorkingDir: root,
    bundle: true,
    write: false,
    format: 'iife',
    globalName: 'inlined',
    platform: 'node',
    target: 'node26',
    define: { 'process.env.WS_NO_BUFFER_UTIL': 'true', 'process.env.WS_NO_UTF_8_VALIDATE': 'true' },
    minifySyntax: true,
    minifyWhitespace: true,
    // Node prints the whole source line of an uncaught error.
    lineLimit: 160,
    plugins: [builtinsFromVariable(names)],
    logLevel: 'warning',
  });
  // A script in `node:vm` may lack `import()`, and a sandbox's `process` may lack `getBuiltinModule`.
  const builtins = [...names]
    .sort()
    .map((name) => `'${name}': process.getBuiltinModule?.('${name}') ?? (await import('${name}')).default,`);
  const lines = [
    `/*! ${licensesOf(root, 'This file', ['ws'])}*/`,
    'async function load() {',
    `const builtins = {\n${builtins.join('\n')}\n};`,
    `${outputFiles[0].text}return inlined;`,
    '}',
    'let loading;',
    'export const loadSocket = async () => (await (loading ??= load())).loadSocket();',
    'export const loadHttp = async () => (await (loading ??= load())).loadHttp();',
  ];
  const file = join(client, 'transport', 'node', 'load.js');
  writeFileSync(file, `${lines.join('\n')}\n`);
  rmSync(`${file}.map`, { force: true });
}
