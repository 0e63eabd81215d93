/** Sends one HTTP request and reads its JSON response. */
import { OpResponse, type Holder, type LockState, type Verdict } from '../protocol/response.ts';
import { sendHttp } from './any-socket.ts';
import type { HttpResponse, SendHttp } from './web-socket.ts';
import { type ApiKey, currentKey } from './api-key.ts';
import { HoldfastError, tooOld, UnavailableError, unsupportedRuntime } from '../errors.ts';

export interface HttpServer<Key extends ApiKey = string> {
  /** Has no trailing slash. */
  readonly url: string;
  readonly apiKey: Key | undefined;
  /** If it is set, a server of another cluster rejects the request. */
  readonly clusterId?: string | undefined;
  /** If it is set, a server with an older restore rejects the request. */
  readonly restore?: number | undefined;
  /** Sends the requests of a caller that passes no function of its own. */
  readonly send?: SendHttp | undefined;
}

/** Rejects with an `UnavailableError` if there is no response. `path` begins with `/`. */
export async function callHttp(
  { url, apiKey, clusterId, restore, send: usual = sendHttp }: HttpServer<ApiKey>,
  path: string,
  { headers, ...request }: RequestInit,
  send: SendHttp = usual,
): Promise<HttpResponse> {
  const key = await currentKey(apiKey);
  const authorization = key === undefined ? {} : { authorization: `Bearer ${key}` };
  const cluster = clusterId === undefined ? {} : { 'holdfast-cluster': clusterId };
  const newest = restore ? { 'holdfast-restore': String(restore) } : {};
  try {
    const response = await send(url + path, {
      ...request,
      headers: { ...headers, ...authorization, ...cluster, ...newest },
    });
    if (response.cluster && response.protocol === undefined) throw tooOld(url);
    return response;
  } catch (error) {
    if (error instanceof HoldfastError) throw error;
    // Such as "fetch is not defined". A failure of the network is a TypeError.
    if (error instanceof ReferenceError) throw unsupportedRuntime('send HTTP requests', error);
    throw new UnavailableError(`No response from ${url}`, (error as Error).cause ?? error);
  }
}

/** The fields that a JSON response can have. */
export interface JsonResponse extends Partial<Verdict>, Partial<LockState> {
  readonly type?: string;
  readonly ready?: boolean;
  readonly status?: number;
  readonly code?: string;
  readonly detail?: string;
  readonly ttlMs?: number;
  readonly waitedMs?: number;
  readonly retryAfterMs?: number;
  readonly released?: number;
  readonly forced?: readonly number[];
  readonly requestId?: string;
  readonly holder?: Holder;
  readonly errors?: readonly { readonly pointer: string; readonly detail: string }[];
  readonly results?: readonly JsonResponse[];
}

/** Builds a response from JSON. Most fields have the same names. */
export function responseOf(status: number, json: JsonResponse): OpResponse {
  return Object.assign(new OpResponse(), json, {
    status,
    detail: isOnlyHeld(json) ? '' : (json.detail ?? ''),
    queueLength: json.released ?? json.queueLength ?? 0,
    state: json.holders && stateOf(json as LockState),
    verdict: json.current === undefined ? undefined : verdictOf(json as Verdict),
  });
}

/** Whether the detail is only the default message. JSON errors always have a detail, unlike binary ones. */
function isOnlyHeld({ code, delayEndsInMs }: JsonResponse): boolean {
  return (code === 'lock_held' || code === 'wait_timeout') && delayEndsInMs === undefined;
}

/** Copies only the fields of the lock's state, without those of the HTTP response. */
export function stateOf(json: LockState): LockState {
  const { name, held, mode, limit, holders, queueLength, delayEndsInMs, revision } = json;
  return {
    name,
    held,
    ...(held && mode && { mode }),
    ...(held && limit && { limit }),
    holders,
    queueLength,
    ...(delayEndsInMs && { delayEndsInMs }),
    revision,
  };
}

function verdictOf({ current, fencingToken, expiresInMs }: Verdict): Verdict {
  return current ? { current, fencingToken: fencingToken!, expiresInMs: expiresInMs! } : { current };
}
