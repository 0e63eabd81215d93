/**
 * Middleware that rejects stale writers over HTTP. It works with node:http, express and fastify, which
 * all call it in the same way.
 *
 * Another writer could slip in between the check and the handler's write, so a request waits until all
 * requests with lower tokens for the same resource have ended. A read with a token is treated like a
 * write, so no earlier holder can change what the new one has read.
 */
import type { TokenStore } from './token.ts';

export const FENCING_TOKEN_HEADER = 'Holdfast-Fencing-Token';

const HEADER = FENCING_TOKEN_HEADER.toLowerCase();
/** Names of locks have at most 512 bytes. */
const RESOURCE_CHARACTERS_MAX = 512;
/** How long a handler may keep running after its client has disconnected. */
const GRACE_MS = 30_000;
/** Read-only methods, which need no token. */
const READS = new Set(['GET', 'HEAD', 'OPTIONS']);

/** The part of `http.IncomingMessage` that the middleware reads. */
export interface FencedRequest {
  readonly method?: string | undefined;
  readonly headers: Readonly<Record<string, string | string[] | undefined>>;
}

/** The part of `http.ServerResponse` that the middleware uses. */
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
  /**
   * Returns the resource that the request writes to. Use the name of the lock that protects it, because
   * tokens of different locks can't be compared.
   */
  readonly resource: (request: Request) => string;
  /** Where the highest tokens are stored. They must last as long as the data that they protect. */
  readonly store: TokenStore;
  /** How long a handler may keep writing after its client has disconnected, in ms. Default 30,000. */
  readonly graceMs?: number;
}

/** A request, from its arrival until it can no longer write. */
interface Running {
  readonly token: number;
  readonly ended: Promise<void>;
  end(): void;
}

/**
 * Calls `next` for requests whose token is the highest so far, and rejects all others. It is only for a resource
 * that one process serves, whatever the store: it can't wait for a handler in another process. Otherwise let the
 * database check the token, as `fencedUpdate` does.
 *
 * It responds with 412 if a higher token was seen, with `fencingToken` and `highestToken` in the body; with
 * 428 if the token is missing, except for GET, HEAD and OPTIONS; with 400 if the header is not one integer
 * from 1 to 2^53 − 1, or the resource has no name of at most 512 characters; and with 503, and a process
 * warning, if the store failed or is full.
 *
 * With `node:http`, call it as `fence(request, response, () => handler(request, response))`.
 */
export function fenceRequests<Request extends FencedRequest>(
  options: FenceOptions<Request>,
): (request: Request, reply: Reply, next: () => void) => void {
  const { resource: resourceOf, store, graceMs = GRACE_MS } = options;
  if (typeof store?.raise !== 'function') {
    throw new TypeError(
      'fenceRequests needs a `store` that keeps the highest tokens as long as your data: ' +
        '`new PostgresTokens(pool)`, `new RedisTokens(redis)`, or `new MemoryTokens()` for data in memory',
    );
  }
  const running = new Map<string, Set<Running>>();

  const admit = async (request: Request, response: FencedResponse, token: number): Promise<boolean> => {
    const resource = resourceOf(request);
    if (typeof resource !== 'string' || resource === '' || resource.length > RESOURCE_CHARACTERS_MAX) {
      reject(
        response,
        400,
        'bad_request',
        `The resource must have 1 to ${RESOURCE_CHARACTERS_MAX} characters`,
      );
      return false;
    }
    // Registers the request before calling the store, so that any request with a higher token waits for
    // it.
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
      const detail = `Token ${token} is stale: the resource has seen ${highest}, so the lock was lost`;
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
      reject(response, 400, 'bad_request', `${FENCING_TOKEN_HEADER} must be one integer from 1 to 2^53 - 1`);
    } else {
      admit(request, response, token).then(
        (isAdmitted) => {
          // Calls `next` outside this promise, so that the framework handles the handler's errors.
          if (isAdmitted) process.nextTick(next);
        },
        (error: unknown) => {
          process.emitWarning(error instanceof Error ? error : String(error));
          reject(response, 503, 'unavailable', 'The fencing token could not be checked. Nothing was changed');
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

/** Tracks a request, which ends when the handler responds, or `graceMs` after the client disconnects. */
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
