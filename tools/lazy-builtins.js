/**
 * Replaces a bundled module's imports of Node's own modules. An import reads all of a module's exports, and so loads
 * its lazy parts: for `node:http` that is the whole of undici.
 *
 *   import { a as b } from 'node:x';
 *   const { a: b } = process.getBuiltinModule('node:x');
 *
 * All code keeps its line and column, so the source map stays right.
 */
import { isBuiltin } from 'node:module';
import { parseSync } from 'oxc-parser';

/** Without TLS, a command needs neither these nor the cryptography that they load. */
const LOADED_ON_USE = ['node:https', 'node:tls'];

/**
 * @param {string} name
 * @param {string} member
 */
function valueOf(name, member) {
  const builtin = `globalThis.process.getBuiltinModule('${name}')`;
  if (member !== 'default') return `${builtin}.${member}`;
  return LOADED_ON_USE.includes(name) ? `new Proxy({}, { get: (_, key) => ${builtin}[key] })` : builtin;
}

/**
 * @param {string} file its name, for errors
 * @param {string} code esbuild's output, whose first line has no code from the sources
 */
export function withLazyBuiltins(file, code) {
  const { program, errors } = parseSync(file, code, { sourceType: 'module' });
  if (errors.length > 0) throw new Error(`${file}: ${errors[0].message}`);
  let declarations = '';
  for (const node of program.body) {
    if (node.type !== 'ImportDeclaration' || !isBuiltin(node.source.value)) continue;
    for (const specifier of node.specifiers) {
      const member = specifier.type === 'ImportSpecifier' ? specifier.imported.name : 'default';
      declarations += `const ${specifier.local.name} = ${valueOf(node.source.value, member)}; `;
    }
    const blanks = code.slice(node.start, node.end).replace(/./g, ' ');
    code = code.slice(0, node.start) + blanks + code.slice(node.end);
  }
  return code.replace(/^(#!.*\n)?/, (hashbang) => hashbang + declarations);
}
