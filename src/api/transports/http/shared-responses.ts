/**
 * Shares one response among identical requests that arrive close together, as happens when several people
 * view the same console page. Only requests with the header `Cache-Control: max-age=SECONDS` take part; all
 * others get a response of their own.
 *
 *   ─► running ─ 200 ─► kept for SHARED_RESPONSE_MS ─► evicted
 *        └─ an error, or the first client disconnected ─► each waiting request runs on its own
 *
 * What a caller may see depends on its namespace, rights and prefixes, so these are part of the cache key.
 */
import type { Clock } from '../../../platform/clock.ts';
import type { Exchange } from './exchange.ts';

/**
 * Maximum age, number and size of the responses that are shared between console viewers: at most 32 MiB.
 */
const SHARED_RESPONSE_MS = 30_000;
const SHARED_RESPONSES_MAX = 64;
const SHARED_RESPONSE_CHARACTERS_MAX = 256 * 1024;

interface Shared {
  /** When the first request started. The response's data is no older than this. */
  readonly askedAt: number;
  /** undefined until the response has arrived. */
  body: string | undefined;
  readonly waiting: (() => void)[];
}

export class SharedResponses {
  private readonly clock: Clock;
  /** By cache key, oldest first. */
  private readonly responses = new Map<string, Shared>();

  constructor(clock: Clock) {
    this.clock = clock;
  }

  /**
   * Responds with a shared response if there is one. Otherwise calls `ask`, which must respond to the
   * exchange.
   *
   * @param cacheControl the request's Cache-Control header, or '' if there is none
   */
  respond(exchange: Exchange, cacheControl: string, ask: () => void): void {
    const seconds = /^max-age=(\d{1,4})$/.exec(cacheControl)?.[1];
    if (seconds === undefined || seconds === '0') return ask();
    const now = this.clock.now();
    this.forget(now - SHARED_RESPONSE_MS);
    const query = queryOf(exchange);
    const known = this.responses.get(query);
    if (known !== undefined && now - known.askedAt <= Number(seconds) * 1_000) {
      if (known.body !== undefined) return this.send(exchange, known);
      known.waiting.push(() => (known.body === undefined ? ask() : this.send(exchange, known)));
      return;
    }
    this.responses.delete(query);
    if (this.responses.size < SHARED_RESPONSES_MAX) this.share(exchange, query, now);
    ask();
  }

  private share(exchange: Exchange, query: string, askedAt: number): void {
    const shared: Shared = { askedAt, body: undefined, waiting: [] };
    this.responses.set(query, shared);
    exchange.onOver = (body) => {
      shared.body = body;
      const isKept = body !== undefined && body.length <= SHARED_RESPONSE_CHARACTERS_MAX;
      if (!isKept && this.responses.get(query) === shared) this.responses.delete(query);
      for (const next of shared.waiting.splice(0)) next();
    };
  }

  private send(exchange: Exchange, { askedAt, body }: Shared): void {
    const age = Math.round((this.clock.now() - askedAt) / 1_000);
    exchange.json(200, body!, { Age: String(age) });
  }

  private forget(before: number): void {
    for (const [query, { askedAt, body }] of this.responses) {
      if (askedAt >= before) return;
      if (body !== undefined) this.responses.delete(query);
    }
  }
}

function queryOf({ identity, path, query }: Exchange): string {
  const { namespace, rights, prefixes } = identity;
  return JSON.stringify([path, query, namespace, rights, prefixes?.map((prefix) => prefix.toString('hex'))]);
}
