/**
 * Middleware that refuses late writers over HTTP, for node:http, express and
 * fastify: the three call it alike.
 *
 * Between its check and the handler's write another writer could come, so a
 * request waits until those with lower tokens for the same resource have ended:
 *
 *   checked ─ lower than the highest ─► 412
 *      └─ waits for requests with lower tokens ─► handler ─ answers ─► ended
 *                                                    └─ client gone ─ graceMs ─► ended
 */
import { MemoryTokens } from './memory.ts';
import type { TokenStore } from './token.ts';

export const FENCING_TOKEN_HEADER = 'Holdfast-Fencing-Token';

const HEADER = FENCING_TOKEN_HEADER.toLowerCase();
/** Names of locks have at most 512 bytes. */
const RESOURCE_CHARACTERS_MAX = 512;
/** How long a handler may go on after its client has gone. */
const GRACE_MS = 30_000;
/** They change nothing, so they may come without a token. */
const READS = new Set(['GET', 'HEAD', 'OPTIONS']);

/** As much of `http.IncomingMessage` as the middleware reads. */
export interface FencedRequest {
  readonly method?: string | undefined;
  readonly headers: Readonly<Record<string, string | string[] | undefined>>;
}

/** As much of `http.ServerResponse` as it uses. */
export interface FencedResponse {
  statusCode: number;
  readonly destroyed: boolean;
  setHeader(name: string, value: string): unknown;
  // Its overloads differ between the frameworks' types.
  // oxlint-disable-next-line typescript/no-explicit-any
  end: (...args: any[]) => any;
  once(event: 'close', listener: () => void): unknown;
}

/** Fastify's reply has the response of node:http in `raw`. */
type Reply = FencedResponse | { readonly raw: FencedResponse };

export interface FenceOptions<Request> {
  /** What the request writes to: the name of the lock that protects it, as tokens of two locks can't be compared. */
  readonly resource: (request: Request) => string;
  /** Where the highest tokens are kept. Memory if left out, which one process has for itself and forgets when it ends. */
  readonly store?: TokenStore;
  /** How long a handler may go on writing after its client has gone, in ms; 30,000 if left out. */
  readonly graceMs?: number;
}

/** A request from its arrival until nothing of it can write any more. */
interface Running {
  readonly token: number;
  readonly ended: Promise<void>;
  end(): void;
}

/** Calls `next` for requests whose token is the highest so far, and answers all others. */
export function fenceRequests<Request extends FencedRequest>(
  options: FenceOptions<Request>,
): (request: Request, reply: Reply, next: () => void) => void {
  const { resource: resourceOf, store = new MemoryTokens(), graceMs = GRACE_MS } = options;
  const running = new Map<string, Set<Running>>();

  const admit = async (request: Request, response: FencedResponse, token: number): Promise<boolean> => {
    const resource = resourceOf(request);
    if (typeof resource !== 'string' || resource === '' || resource.length > RESOURCE_CHARACTERS_MAX) {
      reject(response, 400, 'bad_request', `The resource has 1 to ${RESOURCE_CHARACTERS_MAX} characters`);
      return false;
    }
    // Others must see this request before the store does: whoever has a higher token then waits for it.
    const requests = running.get(resource) ?? new Set();
    running.set(resource, requests);
    const own = follow(response, token, graceMs);
    requests.add(own);
    void own.ended.then(() => {
      requests.delete(own);
      if (requests.size === 0) running.delete(resource);
    });
    const highest = await store.raise(resource, token);
    if (highest > token) {
      const detail = `Token ${token} comes too late: ${highest} has been seen. Its lock was lost`;
      reject(response, 412, 'stale_fencing_token', detail, { fencingToken: token, highestToken: highest });
      return false;
    }
    await Promise.all([...requests].filter((one) => one.token < token).map((one) => one.ended));
    if (response.destroyed) own.end();
    return !response.destroyed;
  };

  return (request, reply, next) => {
    const response = 'raw' in reply ? reply.raw : reply;
    if (response.destroyed) return;
    const text = request.headers[HEADER];
    if (text === undefined && READS.has(request.method ?? '')) return next();
    const token = tokenOf(text);
    if (text === undefined) {
      reject(response, 428, 'fencing_token_required', `Send the lock's token as ${FENCING_TOKEN_HEADER}`);
    } else if (token === undefined) {
      reject(response, 400, 'bad_request', `${FENCING_TOKEN_HEADER} is one whole number from 1 to 2^53 - 1`);
    } else {
      admit(request, response, token).then(
        (isAdmitted) => {
          // Outside of this promise: an error of the handler is the framework's.
          if (isAdmitted) process.nextTick(next);
        },
        (error: unknown) => {
          process.emitWarning(error instanceof Error ? error : String(error));
          reject(response, 503, 'unavailable', 'The fencing token could not be checked. Nothing was done');
        },
      );
    }
  };
}

function tokenOf(text: string | string[] | undefined): number | undefined {
  if (typeof text !== 'string' || !/^[0-9]{1,16}$/.test(text)) return undefined;
  const token = Number(text);
  return token >= 1 && Number.isSafeInteger(token) ? token : undefined;
}

/** It has ended when the handler has answered, or `graceMs` after its client has gone. */
function follow(response: FencedResponse, token: number, graceMs: number): Running {
  let end = (): void => {};
  const ended = new Promise<void>((resolve) => (end = resolve));
  const reply = response.end;
  let hasResponded = false;
  response.end = (...args: unknown[]) => {
    hasResponded = true;
    end();
    return reply.apply(response, args);
  };
  response.once('close', () => {
    if (!hasResponded) setTimeout(end, graceMs).unref();
  });
  return { token, ended, end };
}

function reject(
  response: FencedResponse,
  status: number,
  code: string,
  detail: string,
  more: Readonly<Record<string, number>> = {},
): void {
  response.statusCode = status;
  response.setHeader('Content-Type', 'application/problem+json');
  response.end(JSON.stringify({ type: `urn:holdfast:error:${code}`, title: detail, status, ...more }));
}
