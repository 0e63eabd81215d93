/** Plays the steps of test/conformance/telemetry/player.ts with the TypeScript client. */
import { once } from 'node:events';
import { createInterface } from 'node:readline';
import { setTimeout as sleep } from 'node:timers/promises';
import { context, metrics, SpanKind, SpanStatusCode, trace } from '@opentelemetry/api';
import { AsyncLocalStorageContextManager } from '@opentelemetry/context-async-hooks';
import { MeterProvider, MetricReader } from '@opentelemetry/sdk-metrics';
import { SimpleSpanProcessor, TracerProvider } from '@opentelemetry/sdk-trace';
import { Holdfast } from 'holdfast/client';
import { http } from 'holdfast/client/http';

const [transport, url, apiKey] = process.argv.slice(2);
const client = new Holdfast({
  url,
  apiKey,
  timeoutMs: 120_000,
  transport: transport === 'http' ? http : undefined,
});
// The client is in use before the program sets up OpenTelemetry.
await client.using(`before-${transport}`, {}, () => {});

const spans = [];
const lockTokens = [];
let results = [];
let fault = {};

function throwAt(moment) {
  if (fault.fault === `${moment} throws`) throw new Error('broken');
}

class Reader extends MetricReader {
  async onForceFlush() {}
  async onShutdown() {}
}

const reader = new Reader();
const exporter = {
  export(batch, done) {
    spans.push(...batch);
    setTimeout(done, fault.ms ?? 0, { code: 0 });
  },
};
const faulty = { onStart: () => throwAt('start'), onEnd: () => throwAt('end') };
const view = { instrumentName: '*', attributesProcessors: [{ process: (given) => (throwAt('end'), given) }] };
context.setGlobalContextManager(new AsyncLocalStorageContextManager());
trace.setGlobalTracerProvider(
  new TracerProvider({ spanProcessors: [faulty, new SimpleSpanProcessor({ exporter })] }),
);
metrics.setGlobalMeterProvider(new MeterProvider({ readers: [reader], views: [view] }));
const tracer = trace.getTracer('player');

/** The steps that acquire. */
const CALLS = {
  block: (locks, { name }, options, work) => locks.using(name, options, work),
  once: (locks, { name, key }, options, work) => locks.once(name, key, options, work),
  acquire: async (locks, { name }, options, work) => hold(await locks.acquire(name, options), work),
  elect: async (locks, { name }, options, work) => hold(await locks.elect(name, options), work),
  group: async (locks, { names }, options, work) => hold(await locks.acquireAll(names, options), work),
  forget: (locks, { name }, options) => locks.acquire(name, options),
  handOver: async (locks, { name }, options, work) =>
    hold(await locks.adopt((await locks.acquire(name)).detach()), work),
};

async function hold(held, work) {
  await work(held);
  await held.release();
}

const OTHERS = {
  span: () => tracer.startSpan('query').end(),
  sleep: ({ ms }) => sleep(ms),
  fault: (step) => (fault = step),
  force: ({ name }) => client.forceRelease(name, { reason: 'test' }),
  fail: (_, lock) => Promise.reject(new Error(`${lock.lockToken} ${apiKey}`)),
  assertHeld: (_, lock) => lock.assertHeld(),
  awaitLoss: (_, { signal }) => signal.aborted || once(signal, 'abort'),
  async session({ inside }) {
    await using session = await client.session();
    await play(inside, session);
  },
};

async function call(step, locks) {
  const { ttlMs, waitMs, maxHoldMs, limit, cancelAfterMs, inside = [] } = step;
  const signal = cancelAfterMs && AbortSignal.timeout(cancelAfterMs);
  const options = { ttlMs, waitMs, maxHoldMs, limit, mode: limit && 'semaphore', signal };
  try {
    await CALLS[step.op](locks, step, options, (held) => {
      lockTokens.push(...[held].flat().map((lock) => lock.lockToken));
      return play(inside, locks, held);
    });
    return 'ok';
  } catch (error) {
    if (step.throws) throw error;
    return error === signal?.reason ? 'cancelled' : (error.code ?? 'failed');
  }
}

async function play(steps, locks, held) {
  for (const step of steps) {
    if (step.op in CALLS) results.push(await call(step, locks));
    else await OTHERS[step.op](step, held);
  }
}

const describeSpan = (span) => ({
  ...span.spanContext(),
  scope: span.instrumentationScope.name,
  name: span.name,
  kind: SpanKind[span.kind].toLowerCase(),
  parentId: span.parentSpanContext?.spanId ?? '',
  isError: span.status.code === SpanStatusCode.ERROR,
  attributes: span.attributes,
  details: JSON.stringify([span.status, span.events]),
});

const describeScope = ({ scope, metrics: all }) =>
  all.flatMap(({ descriptor: { name, unit, description }, dataPoints }) =>
    dataPoints.map(({ attributes, value }) => {
      const { count = value, sum, buckets } = value;
      return {
        scope: scope.name,
        name,
        unit,
        description,
        attributes,
        count,
        sum,
        buckets: buckets?.boundaries,
      };
    }),
  );

for await (const line of createInterface({ input: process.stdin })) {
  const steps = JSON.parse(line);
  results = [];
  if (steps.length > 0) {
    await tracer.startActiveSpan('case', async (span) => {
      await play(steps, client);
      fault = {};
      span.end();
    });
  }
  const points = (await reader.collect()).resourceMetrics.scopeMetrics.flatMap(describeScope);
  console.log(JSON.stringify({ results, lockTokens, spans: spans.map(describeSpan), points }));
}
await client.close();
