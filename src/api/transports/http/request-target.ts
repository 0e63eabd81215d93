/**
 * Parses the path and the query of a request line. This is done by hand because the name
 * of a lock is exact bytes, which URL parsers would normalize or replace.
 */
import type { Problem } from '../../../platform/errors.ts';

/**
 * Decodes a percent-encoded string. Returns undefined if it has an invalid escape or a non-ASCII character.
 */
export function percentDecode(text: string, plusIsSpace: boolean): Buffer | undefined {
  const bytes = Buffer.allocUnsafe(text.length);
  let length = 0;
  for (let i = 0; i < text.length; i++) {
    let code = text.charCodeAt(i);
    if (code > 0x7e) return undefined;
    if (code === PERCENT) {
      code = (hexValue(text.charCodeAt(i + 1)) << 4) | hexValue(text.charCodeAt(i + 2));
      if (!(code >= 0 && code <= 255)) return undefined;
      i += 2;
    } else if (plusIsSpace && code === PLUS) code = SPACE;
    bytes[length++] = code;
  }
  return bytes.subarray(0, length);
}

/**
 * Whether the text is the same before and after decoding, and as a JSON string: printable
 * ASCII without escapes.
 */
export function isLiteral(text: string): boolean {
  for (let i = 0; i < text.length; i++) {
    const code = text.charCodeAt(i);
    if (code < SPACE || code > 0x7e || code === PERCENT || code === QUOTE || code === BACKSLASH) return false;
  }
  return true;
}

const QUOTE = 0x22;
const BACKSLASH = 0x5c;
const PERCENT = 0x25;
const PLUS = 0x2b;
const SPACE = 0x20;

/** The value of a hex digit, or -1, which stays negative when it is shifted. */
function hexValue(code: number): number {
  if (code >= 0x30 && code <= 0x39) return code - 0x30;
  const lower = code | 0x20;
  return lower >= 0x61 && lower <= 0x66 ? lower - 0x61 + 10 : -1;
}

/**
 * Reads query parameters as text. Each must be in `allowed` and occur once; errors are
 * added to `problems`.
 */
export function readQuery(
  query: string,
  allowed: readonly string[],
  problems: Problem[],
): Map<string, string> {
  const found = new Map<string, string>();
  if (query === '') return found;
  for (const pair of query.split('&')) {
    if (pair === '') continue;
    const cut = pair.indexOf('=');
    const name = decodeUtf8(percentDecode(cut < 0 ? pair : pair.slice(0, cut), true));
    const value = cut < 0 ? '' : decodeUtf8(percentDecode(pair.slice(cut + 1), true));
    if (name === undefined || value === undefined) {
      problems.push({ pointer: 'query', detail: 'must be percent-encoded UTF-8' });
    } else if (!allowed.includes(name)) {
      problems.push({ pointer: `query/${name.slice(0, 64)}`, detail: 'unknown query parameter' });
    } else if (found.has(name)) {
      problems.push({ pointer: `query/${name}`, detail: 'must be given only once' });
    } else found.set(name, value);
    if (problems.length > 8) break;
  }
  return found;
}

const decoder = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });

function decodeUtf8(bytes: Buffer | undefined): string | undefined {
  try {
    return bytes === undefined ? undefined : decoder.decode(bytes);
  } catch {
    return undefined;
  }
}

/**
 * Splits a path for logs and traces into the route and the lock name. A session id is left out, because it is
 * a secret.
 */
export function routeOf(path: string): { readonly route: string; readonly lock?: string } {
  const [, version, resource, id, ...rest] = path.split('/');
  if (id === undefined || !['locks', 'jobs', 'sessions'].includes(resource))
    return { route: shownPath(path) };
  const route = shownPath(
    [version, resource, resource === 'sessions' ? '{id}' : '{name}', ...rest].join('/'),
  );
  if (resource === 'sessions') return { route: `/${route}` };
  return { route: `/${route}`, lock: decodeUtf8(percentDecode(id, false)) ?? id };
}

/** Masks segments that look like a token, because a mistyped path may contain a session id or a key. */
function shownPath(path: string): string {
  return path
    .slice(0, 256)
    .replaceAll(/(?<=\/)[\w.~-]{22,}(?=\/|$)/g, (part) => (/\d/.test(part) ? '***' : part))
    .slice(0, 64);
}
