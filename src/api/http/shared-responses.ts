/**
 * Gives one answer to all who ask the same within moments, as people do who look at the
 * same page of the console. Only requests that say how old their answer may be take part,
 * with the header `Cache-Control: max-age=SECONDS`: programs get an answer of their own.
 *
 *   ─► asked ─ 200 ─► kept for LIMITS.sharedResponseMs ─► forgotten
 *        └─ an error, or the client that asked has left ─► all who waited ask for themselves
 *
 * What may be seen depends on namespace, rights and prefixes, so these are part of the question.
 */
import type { Clock } from '../../platform/clock.ts';
import { LIMITS } from '../../platform/limits.ts';
import type { Exchange } from './exchange.ts';

interface Shared {
  /** The answer is never older than this, in ms of the clock. */
  readonly askedAt: number;
  /** undefined: it is not there yet. */
  body: string | undefined;
  readonly waiting: (() => void)[];
}

export class SharedResponses {
  private readonly clock: Clock;
  /** By question, the oldest first. */
  private readonly responses = new Map<string, Shared>();

  constructor(clock: Clock) {
    this.clock = clock;
  }

  /**
   * Answers with what somebody else got, or calls `ask`, which answers the exchange.
   *
   * @param cacheControl the header of the request; '' = none
   */
  respond(exchange: Exchange, cacheControl: string, ask: () => void): void {
    const seconds = /^max-age=(\d{1,4})$/.exec(cacheControl)?.[1];
    if (seconds === undefined || seconds === '0') return ask();
    const now = this.clock.now();
    this.forget(now - LIMITS.sharedResponseMs);
    const query = queryOf(exchange);
    const known = this.responses.get(query);
    if (known !== undefined && now - known.askedAt <= Number(seconds) * 1_000) {
      if (known.body !== undefined) return this.send(exchange, known);
      known.waiting.push(() => (known.body === undefined ? ask() : this.send(exchange, known)));
      return;
    }
    this.responses.delete(query);
    if (this.responses.size < LIMITS.sharedResponsesMax) this.share(exchange, query, now);
    ask();
  }

  private share(exchange: Exchange, query: string, askedAt: number): void {
    const shared: Shared = { askedAt, body: undefined, waiting: [] };
    this.responses.set(query, shared);
    exchange.onOver = (body) => {
      shared.body = body;
      const isKept = body !== undefined && body.length <= LIMITS.sharedResponseCharactersMax;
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
