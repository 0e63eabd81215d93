/**
 * Sends requests to the service that served the page. The key is kept only in this module, so it is discarded
 * with the page.
 */

/** The page is at /console, possibly under a proxy's path prefix. */
const API = new URL('v1/', location.href);
const TIMEOUT_MS = 15_000;
const NO_RESPONSE = 'The service does not respond.';
/** The service's own message tells programs which header to send, and doesn't say what is wrong with a key. */
const WRONG_KEY = 'The service does not accept this key: it is wrong, has expired or was removed.';
/** The header `Date` has whole seconds, and is renewed once per second. */
const DATE_ERROR_MS = 2_000;

let key = '';
/** The service's time in ms since 1970, less `performance.now()`. */
let clockOffsetMs = Date.now() - performance.now();
/** Called when the service rejects the current key. */
let onKeyRejected = (_why: string): void => {};

export function whenKeyRejected(listener: (why: string) => void): void {
  onKeyRejected = listener;
}

/** Pass '' to send no key. */
export function useKey(next: string): void {
  key = next;
}

/** Converts a `performance.now()` to the service's ms since 1970. The viewer's own clock may be wrong. */
export function serviceTimeAt(at: number): number {
  return at + clockOffsetMs;
}

function followServiceClock(date: string | null): void {
  const offsetMs = Date.parse(date ?? '') - performance.now();
  if (Math.abs(offsetMs - clockOffsetMs) > DATE_ERROR_MS) clockOffsetMs = offsetMs;
}

/** The service rejected the request, or did not respond (status 0). */
export class Rejection extends Error {
  readonly status: number;
  readonly code: string;

  constructor(status: number, code: string, detail: string) {
    super(detail);
    this.status = status;
    this.code = code;
  }
}

/**
 * Sends a GET that accepts a response up to `maxAgeS` seconds old. The service can then compute one response
 * for all viewers.
 *
 * @throws Rejection
 */
export function requestShared<T>(path: string, maxAgeS: number): Promise<T> {
  return request(path, 'GET', undefined, { 'Cache-Control': `max-age=${maxAgeS}` });
}

/** @param path after `/v1/` @throws Rejection */
export async function request<T>(
  path: string,
  method = 'GET',
  body?: object,
  headers: Readonly<Record<string, string>> = {},
): Promise<T> {
  const sentKey = key;
  let response: Response;
  let text: string;
  try {
    response = await fetch(new URL(path, API), {
      method,
      headers: {
        ...headers,
        ...(key !== '' && { Authorization: `Bearer ${key}` }),
        ...(body !== undefined && { 'Content-Type': 'application/json' }),
      },
      ...(body !== undefined && { body: JSON.stringify(body) }),
      credentials: 'omit',
      signal: AbortSignal.timeout(TIMEOUT_MS),
    });
    followServiceClock(response.headers.get('Date'));
    text = await response.text();
  } catch {
    throw new Rejection(0, 'no_response', NO_RESPONSE);
  }
  let reply: unknown;
  try {
    reply = text === '' ? undefined : JSON.parse(text);
  } catch {
    throw new Rejection(
      response.status,
      'no_response',
      `The response (status ${response.status}) did not come from Holdfast.`,
    );
  }
  if (response.ok) return reply as T;
  const { code = 'no_response', detail = `Status ${response.status}` } = (reply ?? {}) as Record<
    string,
    string
  >;
  if (response.status !== 401) throw new Rejection(response.status, code, detail);
  const why = response.headers.get('WWW-Authenticate')?.includes('invalid_token') ? detail : WRONG_KEY;
  if (sentKey === key && key !== '') onKeyRejected(why);
  throw new Rejection(401, code, why);
}

/**
 * Checks that the service can be reached. A proxy reports a failure with a status from 500, and may well reject
 * this path for other reasons.
 *
 * @throws Rejection
 */
export async function ping(): Promise<true> {
  const options = { credentials: 'omit', signal: AbortSignal.timeout(TIMEOUT_MS) } as const;
  const response = await fetch(new URL('../healthz', API), options).catch(() => undefined);
  if (response !== undefined && response.status < 500) return true;
  throw new Rejection(0, 'no_response', NO_RESPONSE);
}

/** A lock's path after `/v1/`. */
export function lockPath(name: string): string {
  return `locks/${encodeURIComponent(name)}`;
}

/** Reads the path of a lock or job. @throws Rejection: also if the response is about another name */
export async function readNamed<T>(path: string, name: string): Promise<T> {
  const state = await request<T & { name?: string }>(path);
  if (state.name === name) return state;
  throw new Rejection(400, 'bad_request', 'A proxy in front of the service changes the path of this name.');
}
