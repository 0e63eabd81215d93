/** The span of one request, and the trace context that its client sent. */
import { toUSVString } from 'node:util';
import { type Span as SdkSpan, SpanStatusCode } from '@opentelemetry/api';
import { LIMITS } from '../limits.ts';

/** The trace context that a client sent with its request (W3C Trace Context). */
export interface Parent {
  readonly traceId: string;
  readonly spanId: string;
  readonly isSampled: boolean;
}

const TRACEPARENT = /^(?!ff)([\da-f]{2})-(?!0{32})([\da-f]{32})-(?!0{16})([\da-f]{16})-([\da-f]{2})(-.*)?$/;

/** Returns undefined for a missing or invalid header, which is ignored. */
export function readTraceparent(header: string): Parent | undefined {
  const [, version, traceId, spanId, flags, more] = TRACEPARENT.exec(header) ?? [];
  // Later versions may append fields.
  if (traceId === undefined || (version === '00' && more !== undefined)) return undefined;
  return { traceId, spanId, isSampled: (Number.parseInt(flags, 16) & 1) === 1 };
}

export interface Outcome {
  /** The HTTP status, or 0 if the client disconnected before the response. */
  readonly status: number;
  readonly attributes: Readonly<Record<string, string | number | undefined>>;
}

/** Open from its creation until `end`, which may be called only once. */
export class Span {
  readonly traceId: string;
  private readonly span: SdkSpan;
  private readonly onEnd: (span: SdkSpan) => void;

  /** @param onEnd receives the completed span, and must end or discard it */
  constructor(span: SdkSpan, onEnd: (span: SdkSpan) => void) {
    this.traceId = span.spanContext().traceId;
    this.span = span;
    this.onEnd = onEnd;
  }

  end(name: string, { status, attributes }: Outcome): void {
    const { span } = this;
    span.updateName(name);
    for (const [key, value] of Object.entries(attributes))
      if (value !== undefined) span.setAttribute(key, typeof value === 'string' ? truncate(value) : value);
    if (status !== 0) span.setAttribute('http.response.status_code', status);
    if (status >= 500) span.setStatus({ code: SpanStatusCode.ERROR });
    this.onEnd(span);
  }
}

/** The SDK's own length limit can split a surrogate pair, which collectors reject. */
function truncate(value: string): string {
  return toUSVString(value.slice(0, LIMITS.logTextCharactersMax));
}
