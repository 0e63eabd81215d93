/**
 * Reads the variables for `Holdfast.fromEnv` and the commands. An empty one counts as unset. The rules of all
 * languages are the cases in test/conformance/variables.json.
 */
import { badRequest, type HoldfastError, unsupportedRuntime } from './errors.ts';
import { warnOnce } from './options.ts';
import { isNode } from './runtime.ts';
import type { Trust } from './transport/web-socket.ts';

/** Precedes a certificate file in base64. It fits on one line, so a file of variables can hold it. */
export const INLINE_PREFIX = 'base64:';

const PEM_BODIES = /(?<=-----BEGIN (?:X509 |TRUSTED )?CERTIFICATE-----)[^-]*/g;
/** Line ends, also as the escape `\n`, indentation, quotes and padding. */
const NOT_BASE64 = /\\[rnt]|[^A-Za-z0-9+/]/g;
/** The bundle of all public authorities has about 200 KB. */
const FILE_BYTES_MAX = 4_194_304;
const ALLOWED = `allowed: a PEM file, its text, or ${INLINE_PREFIX} and the file in base64`;

/** Returns undefined if the variable is not set. An error of `check` is thrown with the variable's name. */
export function variable(name: string, check: (value: string) => unknown = () => {}): string | undefined {
  const value = globalThis.process?.env?.[name]?.trim() || undefined;
  try {
    if (value) check(value);
  } catch (error) {
    throw invalid(`${name} is invalid: ${(error as HoldfastError).message}`);
  }
  return value;
}

/** The value may be a misplaced API key. */
const invalid = (message: string): HoldfastError => badRequest(message.replaceAll(/\bhf_[\w-]+/g, 'hf_...'));

/** Rejects what only JavaScript's parser of URLs would repair or ignore. */
export function checkAddresses(list: string): void {
  if (
    !/^(http|ws)s?:\/\/(?!\/)/i.test(list) ||
    /[\s?]|\/\/[^/,]*:0+([/,]|$)/.test(list.replaceAll(/\s*,\s*/g, ','))
  )
    throw badRequest('url must be like http://127.0.0.1:7420, or several with commas between them');
}

/** The sentence that is added to a 401, because the server only asks for a header. */
export function keyHintOf(setting: string, key: unknown): string {
  return key ? `The key in ${setting} was rejected.` : `${setting} is not set.`;
}

export function trustFromEnv(): Trust | undefined {
  const value = variable('HOLDFAST_CA');
  if (!value) return undefined;
  if (!isNode) throw unsupportedRuntime('trust HOLDFAST_CA', 'it has no settings for TLS');
  return certificatesIn(value, 'HOLDFAST_CA', warnOnce);
}

/** Returns each certificate in PEM. */
export function certificatesIn(value: string, setting: string, warn: (message: string) => void): Trust {
  const content = contentOf(value, setting);
  // UTF-16 is ASCII with zero bytes. A file without PEM may be one certificate in DER.
  const blocks = content.toString('latin1').replaceAll('\0', '').match(PEM_BODIES)?.map(decode) ?? [content];
  const parsed = blocks.map(pemOf);
  const certificates = parsed.filter((pem) => pem !== undefined);
  if (certificates.length === 0)
    throw badRequest(`${setting} has no certificate that can be parsed; ${ALLOWED}`);
  const skipped = parsed.flatMap((pem, i) => (pem ? [] : i + 1)).join(', ');
  if (skipped) warn(`${setting}: skipped what can't be parsed: certificate ${skipped} of ${blocks.length}`);
  return certificates;
}

function contentOf(value: string, setting: string): Buffer {
  if (value.startsWith(INLINE_PREFIX)) return decode(value.slice(INLINE_PREFIX.length));
  if (value.includes('-----BEGIN')) return buffers().from(value);
  try {
    return readFile(value);
  } catch (error) {
    throw invalid(`the file of ${setting} can't be read: ${(error as Error).message}; ${ALLOWED}`);
  }
}

/** The file may be a pipe, whose size is unknown. */
function readFile(path: string): Buffer {
  const fs = globalThis.process.getBuiltinModule('node:fs');
  const [content, file] = [buffers().allocUnsafe(FILE_BYTES_MAX + 1), fs.openSync(path, 'r')];
  try {
    for (let size = 0; size <= FILE_BYTES_MAX;) {
      const count = fs.readSync(file, content, size, content.length - size, null);
      if (count === 0) return content.subarray(0, size);
      size += count;
    }
    throw new Error(`it has more than ${FILE_BYTES_MAX} bytes`);
  } finally {
    fs.closeSync(file);
  }
}

const buffers = (): typeof Buffer => globalThis.process.getBuiltinModule('node:buffer').Buffer;
const decode = (text: string): Buffer => buffers().from(text.replaceAll(NOT_BASE64, ''), 'base64');

function pemOf(der: Buffer): string | undefined {
  try {
    const certificate = new (globalThis.process.getBuiltinModule('node:crypto').X509Certificate)(der);
    // The bytes after a certificate are OpenSSL's trust settings, which may forbid its use.
    return certificate.raw.length === der.length ? certificate.toString() : undefined;
  } catch {
    return undefined;
  }
}
