/**
 * Asks the service that the page came from. The key is kept in this module only, so it is
 * forgotten with the page.
 */

/** The page is /console, perhaps behind a path of a proxy. */
const API = new URL('v1/', location.href);
const TIMEOUT_MS = 15_000;

let key = '';

/** `key` '': none. */
export function useKey(next: string): void {
  key = next;
}

/** The service refused the request, or did not answer (status 0). */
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
 * What a person looks at may be what another one was shown up to `maxAgeS` seconds ago: the service then
 * answers all of them at once.
 *
 * @throws Rejection
 */
export function look<T>(path: string, maxAgeS: number): Promise<T> {
  return ask(path, 'GET', undefined, { 'Cache-Control': `max-age=${maxAgeS}` });
}

/** @param path after `/v1/` @throws Rejection */
export async function ask<T>(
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
    throw new Rejection(0, 'no_answer', 'The service does not answer.');
  }
  let reply: unknown;
  try {
    reply = text === '' ? undefined : JSON.parse(text);
  } catch {
    throw new Rejection(
      response.status,
      'no_answer',
      `Something else than Holdfast answers: ${response.status}.`,
    );
  }
  if (response.ok) return reply as T;
  const { code = 'no_answer', detail = `Status ${response.status}` } = (reply ?? {}) as Record<
    string,
    string
  >;
  throw new Rejection(response.status, code, detail);
}

/** A lock's path after `/v1/`. */
export function lockPath(name: string): string {
  return `locks/${encodeURIComponent(name)}`;
}
