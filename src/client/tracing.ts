/**
 * Creates OpenTelemetry spans without importing `@opentelemetry/api`. A program that
 * uses OpenTelemetry has registered its provider where the API keeps it for all
 * packages, or it passes a tracer. Without either, nothing happens.
 */

/** The part of OpenTelemetry's `Span` that is used here. */
export interface Span {
  setAttribute(name: string, value: string | number | boolean): unknown;
  setStatus(status: { code: number; message?: string }): unknown;
  recordException(error: Error): void;
  end(): void;
}

/** The part of OpenTelemetry's `Tracer` that is used here. */
export interface Tracer {
  startActiveSpan<T>(
    name: string,
    options: { kind?: number; attributes?: Record<string, string | number | boolean> },
    run: (span: Span) => T,
  ): T;
}

/** OpenTelemetry's numbers: SpanKind.CLIENT, SpanStatusCode.ERROR. */
const CLIENT = 2;
const ERROR = 2;
const API = Symbol.for('opentelemetry.js.api.1');

interface Provider {
  getTracer(name: string): Tracer;
}

/** Returns the given tracer, or one from the provider of the program, if it has one. */
export function tracerOf(given: Tracer | undefined): Tracer | undefined {
  return given ?? (globalThis as { [API]?: { trace?: Provider } })[API]?.trace?.getTracer('holdfast');
}

/** Runs the function in a span with this name. The name of the lock is an attribute. */
export function traced<T>(
  tracer: Tracer,
  name: string,
  lock: string,
  run: (span: Span) => Promise<T>,
): Promise<T> {
  const options = { kind: CLIENT, attributes: { 'holdfast.lock': lock } };
  return tracer.startActiveSpan(name, options, async (span) => {
    try {
      return await run(span);
    } catch (error) {
      // For `once`, that is the normal result of standing by.
      if ((error as { code?: unknown })?.code === 'already_succeeded') throw error;
      span.recordException(error as Error);
      span.setStatus({ code: ERROR, message: String((error as Error)?.message) });
      throw error;
    } finally {
      span.end();
    }
  });
}
