/** Reads JSON over HTTP, trying the servers in order until one responds. */
import type { ApiKey } from './api-key.ts';
import { type HoldfastError, UnavailableError } from '../errors.ts';
import { callHttp, type HttpServer, type SendHttp } from './http.ts';
import { jsonOf, rejectionOf } from './socket.ts';

/** @param path with its query; begins with `/v1` */
export async function readJson<T>(
  servers: readonly HttpServer<ApiKey>[],
  path: string,
  timeoutMs: number,
  send?: SendHttp,
): Promise<T> {
  const aborter = new AbortController();
  const { signal } = aborter;
  // Aborting the request is not enough: an `apiKey` function may hang too.
  const timedOut = new Promise<never>((_, reject) =>
    signal.addEventListener('abort', () => reject(signal.reason)),
  );
  let url = '';
  const timer = setTimeout(() => aborter.abort(new UnavailableError(`No response from ${url}`)), timeoutMs);
  let failure: unknown;
  for (const server of servers) {
    ({ url } = server);
    try {
      const { status, text } = await Promise.race([timedOut, callHttp(server, path, { signal }, send)]);
      const json = status === 200 && text !== '' && jsonOf(text);
      if (!json) throw rejectionOf(url, status, text);
      clearTimeout(timer);
      return json as T;
    } catch (error) {
      failure = error;
      if (signal.aborted || !(error as HoldfastError).retryable) break;
    }
  }
  clearTimeout(timer);
  throw failure;
}

/** Returns the options as a query string. The JSON round trip drops undefined values. */
export function queryOf(options: Readonly<Record<string, string | number | undefined>>): string {
  return String(new URLSearchParams(JSON.parse(JSON.stringify(options)) as Record<string, string>));
}
