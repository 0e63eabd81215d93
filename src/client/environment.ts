/** Reads the variables that configure the commands, for `Holdfast.fromEnv`. An empty one counts as unset. */
import { badRequest, type HoldfastError, unsupportedRuntime } from './errors.ts';
import { isNode } from './runtime.ts';
import type { Trust } from './transport/web-socket.ts';

/** Precedes a certificate in base64. It fits on one line, so a file of variables can hold it. */
export const INLINE_PREFIX = 'base64:';

const PEM_BLOCKS = /-----BEGIN (?:X509 |TRUSTED )?CERTIFICATE-----[^-]+-----END [A-Z0-9 ]+-----/g;
const ALLOWED = `allowed: a PEM file, its text, or ${INLINE_PREFIX} and a certificate in base64`;

/** Returns undefined if the variable is not set. An error of `check` is thrown with the variable's name. */
export function variable(name: string, check: (value: string) => unknown = () => {}): string | undefined {
  const value = globalThis.process?.env?.[name]?.trim() || undefined;
  try {
    if (value) check(value);
  } catch (error) {
    throw badRequest(`${name} is invalid: ${(error as HoldfastError).message}`);
  }
  return value;
}

export function trustFromEnv(): Trust | undefined {
  const value = variable('HOLDFAST_CA');
  if (!value) return undefined;
  if (!isNode) throw unsupportedRuntime('trust HOLDFAST_CA', 'it has no settings for TLS');
  return certificatesIn(value, 'HOLDFAST_CA', readFile);
}

function readFile(path: string): string {
  try {
    return globalThis.process.getBuiltinModule('node:fs').readFileSync(path, 'latin1');
  } catch (error) {
    throw badRequest(`the file of HOLDFAST_CA can't be read: ${(error as Error).message}`);
  }
}

/** Returns each certificate in PEM. */
export function certificatesIn(value: string, setting: string, read: (path: string) => string): Trust {
  const node = globalThis.process;
  const blocks = value.startsWith(INLINE_PREFIX)
    ? [node.getBuiltinModule('node:buffer').Buffer.from(value.slice(INLINE_PREFIX.length), 'base64')]
    : (value.includes('-----BEGIN') ? value : read(value)).match(PEM_BLOCKS);
  if (blocks === null) throw badRequest(`${setting} has no certificate in ASCII; ${ALLOWED}`);
  const { X509Certificate } = node.getBuiltinModule('node:crypto');
  try {
    return blocks.map((block) => new X509Certificate(block).toString());
  } catch {
    throw badRequest(`${setting} has a damaged certificate; ${ALLOWED}`);
  }
}
