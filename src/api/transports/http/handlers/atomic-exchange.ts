/** Sends the HTTP response for an atomic batch: either all claims, or the reason why none was granted. */
import { codeOfWire, type ErrorCode } from '../../../../platform/errors.ts';
import {
  OpResponse,
  type ResponseBytes,
  readResponse,
  Section,
} from '../../../../protocol/binary/response.ts';
import { detailOf, renderFault, renderOutcome } from '../../../../protocol/json/response.ts';
import type { JsonRequest } from '../../../../protocol/json/request.ts';
import type { BatchResponder } from '../../../multi-step/coordination.ts';
import type { Exchange } from '../exchange.ts';
import type { Orphans } from '../../../multi-step/orphans.ts';

const response = new OpResponse();

export class AtomicExchange implements BatchResponder {
  /** The requests of the items, in order. */
  readonly requests: JsonRequest[] = [];
  private readonly exchange: Exchange;
  private readonly orphans: Orphans;

  constructor(exchange: Exchange, orphans: Orphans) {
    this.exchange = exchange;
    this.orphans = orphans;
  }

  held(source: ResponseBytes, starts: readonly number[]): void {
    const results = this.requests.map((request, i) => {
      readResponse(source, starts[i], response);
      return `{"status":${response.status},${renderOutcome(source, response, request)}}`;
    });
    const body = `{"results":[${results.join(',')}]}`;
    this.orphans.respondOrRelease(this.exchange, this.requests, () => this.exchange.json(200, body));
  }

  failed(index: number, source: ResponseBytes, at: number): void {
    readResponse(source, at, response);
    const code = codeOfWire(response.code) ?? 'internal';
    if (code === 'outcome_unknown') return this.rejected(code);
    const members = renderOutcome(source, response, this.requests[index]);
    const retryAfterMs = response.sections & Section.queue ? response.retryAfterMs : 0;
    this.exchange.sendProblem(code, `${members},"index":${index}`, retryAfterMs);
  }

  /** After outcome_unknown the client can retry the batch with the same tokens, so the error lists them. */
  rejected(code: ErrorCode): void {
    if (code !== 'outcome_unknown') return this.exchange.fault(code);
    const members = renderFault({ code, detail: detailOf(code), problems: [], retryAfterMs: 0 });
    const tokens = this.requests.map(({ lockToken }) => `"${lockToken}"`).join(',');
    this.orphans.respondOrRelease(this.exchange, this.requests, () =>
      this.exchange.sendProblem(code, `${members},"lockTokens":[${tokens}]`, 0),
    );
  }
}
