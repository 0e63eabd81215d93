/**
 * Serves the lock console: the files that tools/build.js builds from src/console/. Each file is read on its
 * first request and then kept in memory, ready to send.
 */
import { createHash } from 'node:crypto';
import { readFileSync } from 'node:fs';
import type { Exchange } from '../exchange.ts';

/** File name and content type by path. */
const FILES: Readonly<Record<string, readonly [name: string, type: string]>> = {
  '/console': ['index.html', 'text/html; charset=utf-8'],
  '/console/main.js': ['main.js', 'text/javascript; charset=utf-8'],
  '/console/main.css': ['main.css', 'text/css; charset=utf-8'],
  '/console/icon.svg': ['icon.svg', 'image/svg+xml'],
};
/** The page's relative links would break under this path, so it redirects. */
const WITH_SLASH = '/console/';
export const CONSOLE_PATHS: readonly string[] = [...Object.keys(FILES), WITH_SLASH];

const FOLDER = new URL('../../../../console/', import.meta.url);
const NOT_BUILT = 'This copy of Holdfast was built without its console. Run npm run build to add it.';

/** The page may load only its own files and call only its own service. */
const HEADERS = {
  'Content-Security-Policy':
    "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; " +
    "base-uri 'none'; form-action 'none'; frame-ancestors 'none'",
  'Cross-Origin-Resource-Policy': 'same-origin',
  'Referrer-Policy': 'no-referrer',
  'X-Content-Type-Options': 'nosniff',
};

const HOME =
  '<!doctype html><html lang="en"><title>Holdfast</title><a href="/console">Lock console</a></html>';

/** The request headers that say which encodings the browser accepts and which version it has cached. */
export interface FileRequest {
  readonly acceptEncoding: string;
  readonly ifNoneMatch: string;
}

/** A file in one encoding. */
interface Form {
  readonly bytes: Buffer;
  readonly tag: string;
}

const forms = new Map<string, Form>();

/** Serves a request for one of CONSOLE_PATHS. */
export function serveConsole(exchange: Exchange, { acceptEncoding, ifNoneMatch }: FileRequest): void {
  if (exchange.path === WITH_SLASH) return redirect(exchange, '../console');
  const [name, type] = FILES[exchange.path];
  const isPacked = /\bgzip\b(?!\s*;\s*q=0(?:\.0*)?\s*(?:,|$))/i.test(acceptEncoding);
  const form = formOf(isPacked ? `${name}.gz` : name);
  if (form === undefined) return exchange.fault('not_found', NOT_BUILT);
  const headers = { ...HEADERS, ETag: form.tag, Vary: 'Accept-Encoding' };
  if (ifNoneMatch.includes(form.tag)) return exchange.file(304, headers, undefined);
  const encoding = isPacked ? { 'Content-Encoding': 'gzip' } : {};
  exchange.file(200, { ...headers, ...encoding, 'Content-Type': type }, form.bytes);
}

/** Redirects a browser to the console. Returns false for other clients, which get a 404. */
export function serveHome(exchange: Exchange, accept: string): boolean {
  if (!/\btext\/html\b/i.test(accept)) return false;
  redirect(exchange, '/console');
  return true;
}

function redirect(exchange: Exchange, location: string): void {
  const headers = { ...HEADERS, 'Content-Type': 'text/html; charset=utf-8', Vary: 'Accept' };
  exchange.file(302, { ...headers, Location: location }, Buffer.from(HOME));
}

function formOf(file: string): Form | undefined {
  const known = forms.get(file);
  if (known !== undefined) return known;
  try {
    const bytes = readFileSync(new URL(file, FOLDER));
    const form = { bytes, tag: `"${createHash('sha256').update(bytes).digest('base64url').slice(0, 22)}"` };
    forms.set(file, form);
    return form;
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return undefined;
    throw error;
  }
}
