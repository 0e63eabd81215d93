/**
 * Reports spans and metrics to OpenTelemetry, with the names of docs/guides/telemetry.md.
 *
 * It does not import `@opentelemetry/api`, which a program may lack, or bundle. It finds the providers where the
 * API keeps them for all its copies, and looks again at each call, so a program may set them up at any time.
 */
import { HoldfastError, LockLostError } from '../errors.ts';
import type { HeldLock } from './held-lock.ts';
import type { Keeper } from './keeper.ts';
import type { Work } from './using.ts';
import { warn } from '../options.ts';

type Attributes = Record<string, string | number | boolean>;

/** The part of OpenTelemetry's `Span` that is used here. */
export interface Span {
  spanContext?(): { traceId: string; spanId: string; traceFlags: number };
  setAttribute(name: string, value: string | number | boolean): unknown;
  setStatus(status: { code: number }): unknown;
  end(): void;
}

/** The part of OpenTelemetry's `Tracer` that is used here. */
export interface Tracer {
  startActiveSpan<T>(
    name: string,
    options: { kind?: number; attributes?: Attributes },
    run: (span: Span) => T,
  ): T;
}

interface Meter {
  createCounter(name: string, options: object): { add(value: number, attributes: Attributes): void };
  createHistogram(name: string, options: object): { record(value: number, attributes: Attributes): void };
}

interface Providers {
  readonly trace?: { getTracer(name: string): Tracer };
  readonly metrics?: { getMeter(name: string): Meter };
}

/** What a call acquires. @internal */
export interface Subject {
  readonly kind: 'lock' | 'group' | 'leadership' | 'firing' | 'adoption';
  readonly names: readonly string[];
  readonly firing?: string | undefined;
  readonly signal?: AbortSignal | undefined;
}

const API = Symbol.for('opentelemetry.js.api.1');
const SCOPE = 'holdfast';
/** OpenTelemetry's numbers: SpanKind.INTERNAL, SpanKind.CLIENT, SpanStatusCode.ERROR. */
const INTERNAL = 0;
const CLIENT = 2;
const ERROR = 2;
const BUCKETS_SECONDS = [0.001, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10, 30, 60, 300, 3600];
/** The outcomes that don't make a span an error. */
const EXPECTED = ['acquired', 'completed', 'lock_held', 'wait_timeout', 'already_succeeded', 'cancelled'];

const instruments = new WeakMap<object, ReturnType<typeof instrumentsOf>>();
let hasWarned = false;

/** Returns undefined unless the client has a tracer, or the program has a provider. @internal */
export function telemetryOf(keeper: Keeper, tracer: Tracer | undefined): Telemetry | undefined {
  const providers = (globalThis as { [API]?: Providers })[API];
  return (tracer ?? providers?.trace ?? providers?.metrics) && new Telemetry(keeper, tracer, providers);
}

/** @internal */
export class Telemetry {
  readonly #keeper: Keeper;
  readonly #tracer: Tracer | undefined;
  readonly #providers: Providers | undefined;

  constructor(keeper: Keeper, tracer: Tracer | undefined, providers: Providers | undefined) {
    this.#keeper = keeper;
    this.#tracer = tracer;
    this.#providers = providers;
  }

  /** Reports an acquire, and later the end of each lock that it returns. `traceparent` may be empty. */
  acquire<T>(subject: Subject, run: (traceparent: string) => Promise<T>): Promise<T> {
    return this.#inSpan('holdfast.acquire', CLIENT, subject, async (span) => {
      const { host } = this.#keeper;
      const startedAt = host.now();
      let outcome = 'acquired';
      let failure: unknown;
      try {
        const result = await run(guarded(() => traceparentOf(span)) ?? '');
        const locks = [result].flat() as HeldLock[];
        for (const lock of locks) this.#reportEnd(lock, subject);
        if (subject.kind !== 'group')
          guarded(() => span?.setAttribute('holdfast.fencing_token', locks[0].fencingToken));
        return result;
      } catch (error) {
        outcome = rejectionOf(error, subject);
        if (outcome !== 'cancelled') failure = error;
        throw error;
      } finally {
        this.#measure(subject, outcome, ({ wait, acquires }, attributes) => {
          wait.record((host.now() - startedAt) / 1000, attributes);
          acquires.add(1, attributes);
        });
        const holder = failure instanceof HoldfastError && failure.holder?.owner;
        if (holder) guarded(() => span?.setAttribute('holdfast.holder', holder));
        end(span, outcome, failure);
      }
    });
  }

  /** Runs a block or firing in its span. `run` acquires the lock, calls the function that it gets, and releases. */
  work<T, R>(subject: Subject, work: Work<T>, run: (work: Work<T>) => Promise<R>): Promise<R> {
    const name = subject.kind === 'firing' ? 'holdfast.once' : 'holdfast.using';
    return this.#inSpan(name, INTERNAL, subject, async (span) => {
      let held: HeldLock | undefined;
      let hasReturned = false;
      try {
        const result = await run(async (lock) => {
          held = lock as HeldLock;
          const value = await work(lock);
          hasReturned = true;
          return value;
        });
        end(span, held ? 'completed' : 'already_succeeded');
        return result;
      } catch (error) {
        // What the work has thrown may be about another lock.
        const own = hasReturned ? error : held?.claim.loss;
        end(span, held ? failureOf(own) : rejectionOf(error, subject), own);
        throw error;
      }
    });
  }

  #reportEnd({ claim }: HeldLock, subject: Subject): void {
    if (!this.#providers?.metrics) return;
    const keeper = this.#keeper;
    const grantedAt = keeper.host.now();
    claim.onEnd((outcome, endedAt) => {
      const notify = (): void =>
        this.#measure(subject, outcome, ({ hold, losses }, attributes) => {
          hold.record((endedAt - grantedAt) / 1000, attributes);
          if (outcome !== 'released' && outcome !== 'detached') losses.add(1, attributes);
        });
      // A meter is the program's code, like a listener.
      keeper.notifySoon({ notify });
    });
  }

  #measure(
    { kind }: Subject,
    outcome: string,
    record: (found: ReturnType<typeof instrumentsOf>, attributes: Attributes) => void,
  ): void {
    const provider = this.#providers?.metrics;
    if (!provider) return;
    guarded(() => {
      if (!instruments.has(provider)) instruments.set(provider, instrumentsOf(provider.getMeter(SCOPE)));
      record(instruments.get(provider)!, { 'holdfast.kind': kind, 'holdfast.outcome': outcome });
    });
  }

  /** Calls `run` exactly once, and without a span if there is no tracer, or it throws. */
  #inSpan<T>(name: string, kind: number, subject: Subject, run: (span?: Span) => Promise<T>): Promise<T> {
    let result: Promise<T> | undefined;
    guarded(() => {
      const tracer = this.#tracer ?? this.#providers?.trace?.getTracer(SCOPE);
      void tracer?.startActiveSpan(name, { kind, attributes: attributesOf(subject) }, (span) => {
        return (result = run(span));
      });
    });
    return result ?? run();
  }
}

function instrumentsOf(meter: Meter) {
  const histogram = (name: string, description: string) =>
    meter.createHistogram(name, {
      unit: 's',
      description,
      advice: { explicitBucketBoundaries: BUCKETS_SECONDS },
    });
  return {
    wait: histogram('holdfast.client.wait.duration', 'Time that an acquire took'),
    hold: histogram('holdfast.client.hold.duration', 'Time that a lock was held'),
    acquires: meter.createCounter('holdfast.client.acquires', { unit: '{acquire}', description: 'Acquires' }),
    losses: meter.createCounter('holdfast.client.losses', { unit: '{lock}', description: 'Lost locks' }),
  };
}

function attributesOf({ kind, names, firing }: Subject): Attributes {
  return {
    'holdfast.kind': kind,
    'holdfast.lock': names[0],
    ...(kind === 'group' && { 'holdfast.lock_count': names.length }),
    ...(firing !== undefined && { 'holdfast.firing': firing }),
  };
}

/** A tracer that does nothing has ids of zeros. */
function traceparentOf(span: Span | undefined): string | undefined {
  const { traceId = '', spanId, traceFlags = 0 } = span?.spanContext?.() ?? {};
  const header = `00-${traceId}-${spanId}-0${traceFlags & 1}`;
  return /^00-(?!0{32})[\da-f]{32}-[\da-f]{16}-0.$/.test(header) ? header : undefined;
}

/** The outcome of an acquire that has failed. The reason of a signal can be any value. */
function rejectionOf(error: unknown, { signal }: Subject): string {
  return error instanceof HoldfastError && error !== signal?.reason ? error.code : 'cancelled';
}

/** The outcome of work that has begun, given what has happened to its own lock. */
function failureOf(error: unknown): string {
  const code = error instanceof HoldfastError && error.code;
  return code === 'lock_lost' || code === 'not_recorded' ? code : 'failed';
}

/** No message or stack is recorded, because the program's errors can contain lock tokens and keys. */
function end(span: Span | undefined, outcome: string, failure?: unknown): void {
  if (!span) return;
  guarded(() => {
    span.setAttribute('holdfast.outcome', outcome);
    if (failure instanceof LockLostError) span.setAttribute('holdfast.loss_reason', failure.reason);
    if (!EXPECTED.includes(outcome)) {
      span.setAttribute('error.type', outcome);
      span.setStatus({ code: ERROR });
    }
    span.end();
  });
}

/** The SDK calls the program's samplers, processors and exporters, whose errors must not reach a lock. */
function guarded<T>(call: () => T): T | undefined {
  try {
    return call();
  } catch (error) {
    if (!hasWarned) warn(`Some spans or metrics are missing, because OpenTelemetry threw ${String(error)}`);
    hasWarned = true;
    return undefined;
  }
}
