/** Reads JSON over HTTP, from the first server that responds. The next is tried when one fails or is silent. */
import type { ApiKey } from './api-key.ts';
import { type HoldfastError, UnavailableError } from '../errors.ts';
import { SILENCE_MS } from '../limits.ts';
import { callHttp, type HttpServer } from './http.ts';
import type { ClusterReport, SendHttp } from './web-socket.ts';
import { jsonOf, rejectionOf } from './socket.ts';

/**
 * @param path with its query; begins with `/v1`
 * @param mismatch returns an error if the cluster that a server names is the wrong one
 */
export async function readJson<T>(
  servers: readonly HttpServer<ApiKey>[],
  path: string,
  timeoutMs: number,
  send?: SendHttp,
  mismatch?: (url: string, report: ClusterReport) => HoldfastError | undefined,
): Promise<T> {
  const aborter = new AbortController();
  const { signal } = aborter;
  const timers: ReturnType<typeof setTimeout>[] = [];
  const untried = [...servers];
  const open = new Set<HttpServer<ApiKey>>();
  return new Promise<T>((resolve, reject) => {
    const tryNext = async (): Promise<void> => {
      const server = untried.shift();
      if (!server || signal.aborted) return;
      open.add(server);
      const onSilence = (): void => {
        // Perhaps only one connection of the pool is dead, so a silent server gets a second request.
        if (open.has(server) && servers.includes(server)) untried.push({ ...server });
        void tryNext();
      };
      timers.push(setTimeout(onSilence, Math.min(SILENCE_MS, timeoutMs / (servers.length + 1))));
      try {
        const response = await callHttp(server, path, { signal }, send);
        const { status, text, ...report } = response;
        const error = report.cluster && mismatch?.(server.url, report);
        if (error) throw error;
        const json = status === 200 && text !== '' && jsonOf(text);
        if (!json) throw rejectionOf(server.url, response);
        resolve(json as T);
      } catch (error) {
        open.delete(server);
        if ((error as HoldfastError).retryable && open.size + untried.length > 0) void tryNext();
        else reject(error);
      }
    };
    // Aborting the requests is not enough: an `apiKey` function may hang too.
    const giveUp = (): void =>
      reject(
        new UnavailableError(`No response from ${[...new Set([...open].map(({ url }) => url))].join()}`),
      );
    timers.push(setTimeout(giveUp, timeoutMs));
    void tryNext();
  }).finally(() => {
    for (const timer of timers) clearTimeout(timer);
    aborter.abort();
  });
}

/** Returns the options as a query string. The JSON round trip drops undefined values. */
export function queryOf(options: Readonly<Record<string, string | number | undefined>>): string {
  return String(new URLSearchParams(JSON.parse(JSON.stringify(options)) as Record<string, string>));
}
