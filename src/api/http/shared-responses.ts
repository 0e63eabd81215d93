/**
 * Gives one answer to all who ask the same within moments, as people do who look at the
 * same page of the console. Only requests that say how old their answer may be take part,
 * with the header `Cache-Control: max-age=SECONDS`: programs get an answer of their own.
 *
 *   ─► asked ─ 200 ─► kept for LIMITS.sharedAnswerMs ─► forgotten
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

export class SharedAnswers {
  private readonly clock: Clock;
  /** By question, the oldest first. */
  private readonly answers = new Map<string, Shared>();

  constructor(clock: Clock) {
    this.clock = clock;
  }

  /**
   * Answers with what somebody else got, or calls `ask`, which answers the exchange.
   *
   * @param cacheControl the header of the request; '' = none
   */
  answer(exchange: Exchange, cacheControl: string, ask: () => void): void {
    const seconds = /^max-age=(\d{1,4})$/.exec(cacheControl)?.[1];
    if (seconds === undefined || seconds === '0') return ask();
    const now = this.clock.now();
    this.forget(now - LIMITS.sharedAnswerMs);
    const question = questionOf(exchange);
    const known = this.answers.get(question);
    if (known !== undefined && now - known.askedAt <= Number(seconds) * 1_000) {
      if (known.body !== undefined) return this.send(exchange, known);
      known.waiting.push(() => (known.body === undefined ? ask() : this.send(exchange, known)));
      return;
    }
    this.answers.delete(question);
    if (this.answers.size < LIMITS.sharedAnswersMax) this.share(exchange, question, now);
    ask();
  }

  private share(exchange: Exchange, question: string, askedAt: number): void {
    const shared: Shared = { askedAt, body: undefined, waiting: [] };
    this.answers.set(question, shared);
    exchange.onOver = (body) => {
      shared.body = body;
      const isKept = body !== undefined && body.length <= LIMITS.sharedAnswerCharactersMax;
      if (!isKept && this.answers.get(question) === shared) this.answers.delete(question);
      for (const next of shared.waiting.splice(0)) next();
    };
  }

  private send(exchange: Exchange, { askedAt, body }: Shared): void {
    const age = Math.round((this.clock.now() - askedAt) / 1_000);
    exchange.json(200, body!, { Age: String(age) });
  }

  private forget(before: number): void {
    for (const [question, { askedAt, body }] of this.answers) {
      if (askedAt >= before) return;
      if (body !== undefined) this.answers.delete(question);
    }
  }
}

function questionOf({ identity, path, query }: Exchange): string {
  const { namespace, rights, prefixes } = identity;
  return JSON.stringify([path, query, namespace, rights, prefixes?.map((prefix) => prefix.toString('hex'))]);
}
