/** The spans of one WebSocket's open requests, by client id. Only created when tracing is on. */
import { Kind, KIND_NAMES, type Op } from '../../../platform/op.ts';
import { decodeText } from '../../../protocol/field-checks.ts';
import type { Span } from '../../../platform/traces/span.ts';
import type { Traces } from '../../../platform/traces/traces.ts';

type Id = number | string | null;

interface OpenSpan {
  readonly span: Span;
  readonly kind: number;
  readonly lock: string | undefined;
}

const SPACE = 0x20;

export class OpenSpans {
  private readonly traces: Traces;
  private readonly requestId: string;
  private readonly open = new Map<Id, OpenSpan>();

  /** @param requestId the request id of the handshake */
  constructor(traces: Traces, requestId: string) {
    this.traces = traces;
    this.requestId = requestId;
  }

  /**
   * A watch has no span, because it may last for days.
   *
   * @param traceparent as sent by the client; anything but a valid traceparent string is ignored
   */
  begin(id: Id, op: Op, traceparent?: unknown): void {
    const { kind, bytes, keyAt, keyLength, namespaceLength } = op;
    if (kind === Kind.watch || this.open.has(id)) return;
    const span = this.traces.begin(typeof traceparent === 'string' ? traceparent : '');
    if (span === undefined) return;
    const nameAt = keyAt + namespaceLength;
    // The key of a session is its id, which is a secret.
    const isLock = keyLength > 0 && bytes[nameAt] >= SPACE;
    const lock = isLock ? decodeText(bytes, nameAt, keyLength - namespaceLength) : undefined;
    this.open.set(id, { span, kind, lock });
  }

  get isEmpty(): boolean {
    return this.open.size === 0;
  }

  traceOf(id: Id): string | undefined {
    return this.open.get(id)?.span.traceId;
  }

  end(id: Id, status: number, code?: string): void {
    const one = this.open.get(id);
    if (one === undefined) return;
    this.open.delete(id);
    const attributes = {
      'holdfast.request_id': `${this.requestId}.${id}`,
      'holdfast.lock': one.lock,
      'error.type': code,
    };
    one.span.end(KIND_NAMES[one.kind], { status, attributes });
  }

  /** Ends all spans after the client has disconnected. */
  endAll(): void {
    for (const id of [...this.open.keys()]) this.end(id, 0);
  }
}
