/**
 * Sends requests to the service that served the page. The key is kept only in this module, so it is discarded
 * with the page.
 */

/** The page is at /console, possibly under a proxy's path prefix. */
const API = new URL('v1/', location.href);
const TIMEOUT_MS = 15_000;

let key = '';

/** Pass '' to send no key. */
export function useKey(next: string): void {
  key = next;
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
    text = await response.text();
  } catch {
    throw new Rejection(0, 'no_response', 'The service does not respond.');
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
  throw new Rejection(response.status, code, detail);
}

/** A lock's path after `/v1/`. */
export function lockPath(name: string): string {
  return `locks/${encodeURIComponent(name)}`;
}

/** Reads a lock's path, followed by `rest`. @throws Rejection: also if the response is about another lock */
export async function readLock<T>(name: string, rest = ''): Promise<T> {
  const state = await request<T & { name?: string }>(lockPath(name) + rest);
  if (state.name === name) return state;
  throw new Rejection(400, 'bad_request', 'A proxy in front of the service changes the path of this lock.');
}
