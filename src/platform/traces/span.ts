/**
 * One request in a trace, in the JSON form of OTLP. It is under way from its creation
 * until `end`, which may be called only once.
 */
import { randomBytes } from 'node:crypto';
import { toUSVString } from 'node:util';
import { LIMITS } from '../limits.ts';

/** The trace that a request belongs to, as its client says (W3C Trace Context). */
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
  /** The HTTP status; 0: the client did not wait for it. */
  readonly status: number;
  readonly attributes: Readonly<Record<string, string | number | undefined>>;
}

/** OpenTelemetry's numbers: SPAN_KIND_SERVER, STATUS_CODE_ERROR. */
const SERVER = 2;
const ERROR = 2;

export class Span {
  readonly traceId: string;
  private readonly parentSpanId: string | undefined;
  private readonly startedAt = now();
  private readonly ended: (span: object) => void;

  constructor(parent: Parent | undefined, ended: (span: object) => void) {
    this.traceId = parent?.traceId ?? randomBytes(16).toString('hex');
    this.parentSpanId = parent?.spanId;
    this.ended = ended;
  }

  end(name: string, { status, attributes }: Outcome): void {
    const all = { ...attributes, 'http.response.status_code': status || undefined };
    this.ended({
      traceId: this.traceId,
      spanId: randomBytes(8).toString('hex'),
      parentSpanId: this.parentSpanId,
      name,
      kind: SERVER,
      startTimeUnixNano: nanoseconds(this.startedAt),
      endTimeUnixNano: nanoseconds(now()),
      attributes: attributesOf(all),
      status: status >= 500 ? { code: ERROR } : {},
    });
  }
}

export function attributesOf(values: Outcome['attributes']): object[] {
  const given = Object.entries(values).filter(([, value]) => value !== undefined);
  return given.map(([key, value]) => ({ key, value: valueOf(value!) }));
}

function valueOf(value: string | number): object {
  if (typeof value === 'number') return { intValue: String(value) };
  return { stringValue: toUSVString(value.slice(0, LIMITS.logTextCharactersMax)) };
}

/** Milliseconds since 1970, with fractions. */
function now(): number {
  return performance.timeOrigin + performance.now();
}

/** As text, because JSON numbers are too small for it. */
function nanoseconds(ms: number): string {
  return `${Math.round(ms * 1_000)}000`;
}
