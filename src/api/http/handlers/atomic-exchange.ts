/** Answers the HTTP request of an atomic batch: with all claims, or with the reason why there is none. */
import { codeOfWire, type ErrorCode } from '../../../platform/errors.ts';
import { Answer, type AnswerBytes, readAnswer, Section } from '../../../protocol/binary/response.ts';
import { detailOf, renderFault, renderOutcome } from '../../../protocol/json/response.ts';
import type { JsonRequest } from '../../../protocol/json/request.ts';
import type { BatchResponder } from '../../multi-step/coordination.ts';
import type { Exchange } from '../exchange.ts';
import type { Orphans } from '../../orphans.ts';

const answer = new Answer();

export class AtomicExchange implements BatchResponder {
  /** The requests of the items, in order. */
  readonly requests: JsonRequest[] = [];
  private readonly exchange: Exchange;
  private readonly orphans: Orphans;

  constructor(exchange: Exchange, orphans: Orphans) {
    this.exchange = exchange;
    this.orphans = orphans;
  }

  held(source: AnswerBytes, starts: readonly number[]): void {
    const results = this.requests.map((request, i) => {
      readAnswer(source, starts[i], answer);
      return `{"status":${answer.status},${renderOutcome(source, answer, request)}}`;
    });
    const body = `{"results":[${results.join(',')}]}`;
    this.orphans.answerOrRelease(this.exchange, this.requests, () => this.exchange.json(200, body));
  }

  failed(index: number, source: AnswerBytes, at: number): void {
    readAnswer(source, at, answer);
    const code = codeOfWire(answer.code) ?? 'internal';
    if (code === 'outcome_unknown') return this.refused(code);
    const members = renderOutcome(source, answer, this.requests[index]);
    const retryAfterMs = answer.sections & Section.queue ? answer.retryAfterMs : 0;
    this.exchange.sendProblem(code, `${members},"index":${index}`, retryAfterMs);
  }

  /** After outcome_unknown the client can repeat the batch with the same tokens, so the error lists them. */
  refused(code: ErrorCode): void {
    if (code !== 'outcome_unknown') return this.exchange.fault(code);
    const members = renderFault({ code, detail: detailOf(code), problems: [], retryAfterMs: 0 });
    const tokens = this.requests.map(({ lockToken }) => `"${lockToken}"`).join(',');
    this.orphans.answerOrRelease(this.exchange, this.requests, () =>
      this.exchange.sendProblem(code, `${members},"lockTokens":[${tokens}]`, 0),
    );
  }
}
