/**
 * Records request spans with the OpenTelemetry SDK and exports them to a collector (OTLP over HTTP, as
 * JSON). Import this module dynamically, and only if tracing is on, because it loads the SDK.
 *
 * A slow or dead collector costs spans but never delays a request. Spans wait in a bounded queue, and
 * requests are not traced while that queue is full.
 *
 *   begin ─► open ─ end ─► queued ─► exported, or dropped with its batch
 */
import { statSync } from 'node:fs';
import {
  ROOT_CONTEXT,
  type Span as SdkSpan,
  SpanKind,
  trace,
  TraceFlags,
  type Tracer,
} from '@opentelemetry/api';
import { type ExportResult, ExportResultCode } from '@opentelemetry/core';
import { OTLPTraceExporter } from '@opentelemetry/exporter-trace-otlp-http';
import { resourceFromAttributes } from '@opentelemetry/resources';
import {
  AlwaysOnSampler,
  BatchSpanProcessor,
  type ReadableSpan,
  TracerProvider,
} from '@opentelemetry/sdk-trace';
import { type Clock, sleep, within } from '../clock.ts';
import type { TraceSettings } from '../config/traces.ts';
import { LIMITS } from '../limits.ts';
import { collectorFiles, readClientTls } from '../secrets/outgoing.ts';
import { checkClientTls } from '../secrets/validity.ts';
import { readTraceparent, Span } from './span.ts';
import type { Log } from '../log.ts';

/** Spans of requests in progress, such as long waits. Further requests are not traced. */
const SPANS_OPEN_MAX = 16_384;
/** How long a stopping process waits for the collector. */
const SPANS_CLOSE_MS = 1_000;

function newExporter({ url, headers, timeoutMs }: TraceSettings): OTLPTraceExporter {
  return new OTLPTraceExporter({ url, headers, timeoutMillis: timeoutMs });
}

/** Returns the content of the certificate files, unless they are unusable or pipes, which can be read only once. */
function usableTls(): string | undefined {
  try {
    const files = collectorFiles();
    if (files.some((path) => path && !statSync(path).isFile())) return undefined;
    const tls = readClientTls(files);
    checkClientTls(tls);
    return JSON.stringify(tls);
  } catch {
    // platform/secrets/watcher.ts logs and counts the cause.
    return undefined;
  }
}

export class Traces {
  /** Spans that were lost because an export failed or the queue was full when they ended. */
  dropped = 0;
  private readonly settings: TraceSettings;
  private readonly clock: Clock;
  private readonly log: Log<'info' | 'warn'>;
  private exporter: OTLPTraceExporter;
  /** The content of the certificate files when `exporter` was created. */
  private exporterTls = usableTls();
  private readonly provider: TracerProvider;
  private readonly tracer: Tracer;
  private open = 0;
  /** The length of the SDK's queue, which the SDK does not expose. */
  private queued = 0;
  /** Resolves when the last full batch has been passed to the exporter. */
  private delayed: Promise<void> = Promise.resolve();
  private isFailing = false;
  private isClosed = false;

  constructor(settings: TraceSettings, version: string, clock: Clock, log: Log<'info' | 'warn'>) {
    this.settings = settings;
    this.clock = clock;
    this.log = log;
    const { timeoutMs, resource } = settings;
    this.exporter = newExporter(settings);
    const processor = new BatchSpanProcessor({
      exporter: {
        export: (spans, done) => this.export(spans, done),
        shutdown: () => this.delayed.then(() => this.exporter.shutdown()),
      },
      maxQueueSize: LIMITS.spansQueuedMax,
      maxExportBatchSize: LIMITS.spansBatchMax,
      scheduledDelayMillis: LIMITS.spansEveryMs,
      // The exporter's timeout should fire first, because its error names the cause.
      exportTimeoutMillis: LIMITS.spansEveryMs + 2 * timeoutMs,
    });
    this.provider = new TracerProvider({
      resource: resourceFromAttributes({ ...resource, 'service.version': version }),
      // `begin` does the sampling, so that a request that is not traced allocates nothing in the SDK.
      sampler: new AlwaysOnSampler(),
      spanProcessors: [processor],
    });
    this.tracer = this.provider.getTracer('holdfast', version);
  }

  /**
   * Begins the span of a request. Returns undefined if the request is not sampled.
   *
   * @param traceparent the request's header, or '' if it has none
   */
  begin(traceparent: string): Span | undefined {
    const { ratio, followsClient } = this.settings;
    const parent = traceparent === '' ? undefined : readTraceparent(traceparent);
    const clientDecides = followsClient && parent !== undefined;
    if (clientDecides ? !parent.isSampled : Math.random() >= ratio) return undefined;
    // Half of the capacity is reserved for requests that their clients are tracing.
    const share = clientDecides ? 1 : 0.5;
    if (this.queued >= share * LIMITS.spansQueuedMax || this.open >= share * SPANS_OPEN_MAX) return undefined;
    this.open++;
    const context =
      parent === undefined
        ? ROOT_CONTEXT
        : trace.setSpanContext(ROOT_CONTEXT, { ...parent, traceFlags: TraceFlags.SAMPLED, isRemote: true });
    return new Span(this.tracer.startSpan('', { kind: SpanKind.SERVER }, context), this.enqueue);
  }

  /** An exporter reads its certificate files only once, so a renewal needs a new one. */
  private currentExporter(): OTLPTraceExporter {
    const tls = usableTls();
    if (tls !== undefined && tls !== this.exporterTls) {
      void this.exporter.shutdown();
      this.exporter = newExporter(this.settings);
      this.exporterTls = tls;
    }
    return this.exporter;
  }

  /** Exports the queued spans, but waits at most SPANS_CLOSE_MS for the collector. */
  async close(): Promise<void> {
    this.isClosed = true;
    // `export` has already logged any failure.
    const flushed = this.provider.shutdown().catch(() => undefined);
    await within(SPANS_CLOSE_MS, flushed, undefined, this.clock);
  }

  private readonly enqueue = (span: SdkSpan): void => {
    this.open--;
    if (this.queued >= LIMITS.spansQueuedMax) this.dropped++;
    else {
      this.queued++;
      span.end();
    }
  };

  private export(spans: ReadableSpan[], done: (result: ExportResult) => void): void {
    this.queued -= spans.length;
    const send = (): void =>
      this.currentExporter().export(spans, (result) => {
        this.report(result, spans.length);
        done(result);
      });
    // The SDK exports full batches back to back, starting inside the request that fills one. Delaying
    // them keeps serialization out of that request, and caps the CPU time that tracing takes under load.
    if (spans.length < LIMITS.spansBatchMax || this.isClosed) send();
    else this.delayed = sleep(this.clock, LIMITS.spansEveryMs).then(send);
  }

  /** Counts lost spans, and logs when exports start to fail and when they recover. */
  private report({ code, error }: ExportResult, spans: number): void {
    const isFailing = code !== ExportResultCode.SUCCESS;
    if (isFailing) this.dropped += spans;
    if (isFailing === this.isFailing) return;
    this.isFailing = isFailing;
    const fields = { collector: new URL(this.settings.url).origin };
    if (isFailing) this.log.warn(fields, `traces can't be sent and are dropped: ${causeOf(error)}`);
    else this.log.info(fields, 'traces are sent again');
  }
}

/** The exporter puts an HTTP status in `code`. A failed connection to several addresses has only a code. */
function causeOf(error: (Error & { readonly code?: unknown }) | undefined): string {
  if (typeof error?.code === 'number') return `status ${error.code}`;
  return error?.message || String(error?.code);
}
