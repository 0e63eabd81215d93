/** The spans that a collector receives for requests to a real front. */
import * as fc from 'fast-check';
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { systemClock } from '../../../src/platform/clock.ts';
import { readTraces } from '../../../src/platform/config/traces.ts';
import { OpenSpans } from '../../../src/api/transports/sockets/open-spans.ts';
import { LIMITS } from '../../../src/platform/limits.ts';
import { readTraceparent } from '../../../src/platform/traces/span.ts';
import { Traces } from '../../../src/platform/traces/traces.ts';
import { call } from '../../api/rig/calls.ts';
import { type Rig, startRig } from '../../api/rig/rig.ts';
import { binaryResponses, Client, frameOf, jsonResponses } from '../../api/rig/sockets.ts';
import { Collector } from './collector.ts';
import { until } from '../../../harness/patience.ts';
import { rejecting } from '../../api/rig/fate.ts';

const SOON = { interval: 10 };
const TRACE = '0af7651916cd43dd8448eb211c80319c';
const SAMPLED = { traceparent: `00-${TRACE}-b7ad6b7169203331-01`, 'x-request-id': 'mine-1' };

let collector: Collector;
let url: string;
let traces: Traces;
let rig: Rig;
let lines: string[];

async function start(exportTimeoutMs: number): Promise<void> {
  collector = new Collector();
  lines = [];
  const record = (_: unknown, message: string): void => void lines.push(message);
  url = await collector.listen();
  const settings = readTraces({
    OTEL_EXPORTER_OTLP_ENDPOINT: url,
    OTEL_EXPORTER_OTLP_HEADERS: 'authorization=Bearer%20secret',
    OTEL_EXPORTER_OTLP_TIMEOUT: String(exportTimeoutMs),
    OTEL_RESOURCE_ATTRIBUTES: 'deployment.environment=test',
  });
  traces = new Traces(settings!, '9.9.9', systemClock, { info: record, warn: record });
  rig = await startRig({ traces });
}

async function stop(): Promise<void> {
  rig.stop();
  await traces.close();
  collector.close();
}

beforeEach(() => start(10_000));
afterEach(stop);

test("a request joins its client's trace, with the id that its error and the log have", async () => {
  rig.worker.fate = rejecting('shard_unavailable');
  const { status } = await call(rig, 'POST', '/v1/locks/order%2F1', {}, SAMPLED);
  await call(rig, 'GET', '/healthz', undefined, SAMPLED);
  await until(() => expect(collector.spans).toHaveLength(1), SOON);
  expect(collector.spans[0]).toMatchObject({
    traceId: TRACE,
    parentSpanId: 'b7ad6b7169203331',
    spanId: expect.stringMatching(/^[\da-f]{16}$/),
    name: 'POST /v1/locks/{name}',
    kind: 2,
    status: { code: 2 },
    attributes: {
      'http.response.status_code': String(status),
      'http.request.method': 'POST',
      'http.route': '/v1/locks/{name}',
      'holdfast.lock': 'order/1',
      'holdfast.request_id': 'mine-1',
      'error.type': 'shard_unavailable',
    },
  });
  expect(collector.spans[0].ms).toBeGreaterThan(0);
  expect(rig.told).toMatchObject([{ requestId: 'mine-1', traceId: TRACE }]);
  expect(collector.resource).toEqual({
    'service.name': 'holdfast',
    'service.version': '9.9.9',
    'deployment.environment': 'test',
  });
  expect(collector.headers).toMatchObject({ path: '/v1/traces', authorization: 'Bearer secret' });
});

test('WebSocket requests have their own spans, which contain no secrets', async () => {
  const session = 'a-secret-id-of-a-session-1';
  const [json, binary] = [
    await Client.open(rig.url, 'holdfast.v1.json'),
    await Client.open(rig.url, 'holdfast.v1.bin'),
  ];
  json.ws.send(
    JSON.stringify([
      { id: 'a', op: 'acquire', name: 'j', lockToken: session, traceparent: SAMPLED.traceparent },
      { id: 2, op: 'session.open', sessionId: session, traceparent: 7 },
    ]),
  );
  binary.ws.send(frameOf({ id: 7, name: 'b' }, { id: 8, name: 'b' }));
  await jsonResponses(json, 2);
  await binaryResponses(binary, 2);
  await until(() => expect(collector.spans).toHaveLength(4), SOON);
  const spans = collector.spans.map(({ name, attributes }) => [
    name,
    attributes['holdfast.lock'],
    attributes['http.response.status_code'],
    attributes['holdfast.request_id'].replace(/^[^.]+/, ''),
    attributes['error.type'],
  ]);
  expect(spans).toHaveLength(4);
  expect(spans).toEqual(
    expect.arrayContaining([
      ['acquire', 'j', '201', '.a', undefined],
      ['acquire', 'b', '201', '.7', undefined],
      ['acquire', 'b', '409', '.8', 'lock_held'],
    ]),
  );
  expect(collector.spans.filter(({ traceId }) => traceId === TRACE)).toMatchObject([
    { parentSpanId: 'b7ad6b7169203331', attributes: { 'holdfast.lock': 'j' } },
  ]);
  expect(JSON.stringify(collector.spans)).not.toContain(session);
  json.ws.close();
  binary.ws.close();
});

test('without a collector nothing is done for a request', async () => {
  const off = await startRig();
  const done = [
    vi.spyOn(Traces.prototype, 'begin'),
    vi.spyOn(OpenSpans.prototype, 'begin'),
    vi.spyOn(OpenSpans.prototype, 'end'),
  ];
  const [json, binary] = [
    await Client.open(off.url, 'holdfast.v1.json'),
    await Client.open(off.url, 'holdfast.v1.bin'),
  ];
  json.ws.send(JSON.stringify({ id: 1, op: 'acquire', name: 'j', traceparent: SAMPLED.traceparent }));
  binary.ws.send(frameOf({ id: 7, name: 'b' }));
  expect(await jsonResponses(json, 1)).toMatchObject([{ id: 1, status: 201 }]);
  await binaryResponses(binary, 1);
  expect((await call(off, 'POST', '/v1/locks/h', {}, SAMPLED)).status).toBe(201);
  for (const spy of done) expect(spy).not.toHaveBeenCalled();
  vi.restoreAllMocks();
  json.ws.close();
  binary.ws.close();
  off.stop();
});

test('a collector that does not respond loses spans, and no request waits for it', async () => {
  await stop();
  await start(300);
  collector.status = 0;
  // Open spans don't count towards the queue limit.
  const open = Array.from({ length: 2 * LIMITS.spansQueuedMax }, () => traces.begin('')!);
  for (const span of open) span.end('x', { status: 200, attributes: {} });
  expect(traces.begin('')).toBeUndefined();
  expect(traces.begin(SAMPLED.traceparent)).toBeUndefined();
  await until(() => expect(collector.messages).toBeGreaterThan(0), SOON);
  expect((await call(rig, 'POST', '/v1/locks/a', {})).status).toBe(201);
  await until(
    () => expect(lines).toEqual([expect.stringMatching(/^traces can't be sent and are dropped: /)]),
    SOON,
  );
  collector.status = 200;
  // The dropped spans have freed space in the queue.
  await until(async () => {
    await call(rig, 'GET', '/v1/locks/a');
    expect(collector.spans.map(({ name }) => name)).toContain('GET /v1/locks/{name}');
    expect(lines.at(-1)).toBe('traces are sent again');
  }, SOON);
});

test('spans that the collector rejects are counted, and its status is logged', async () => {
  collector.status = 401;
  for (let i = 0; i < 3; i++) traces.begin('')!.end('x', { status: 200, attributes: {} });
  await until(() => expect(traces.dropped).toBe(3), SOON);
  expect(lines).toEqual(["traces can't be sent and are dropped: status 401"]);
});

test('closing exports every queued span, and long attributes are cut to valid strings', async () => {
  const count = LIMITS.spansBatchMax + 1;
  const kept = 'a'.repeat(LIMITS.logTextCharactersMax - 1);
  for (let i = 0; i < count; i++)
    traces.begin('')!.end('x', { status: 0, attributes: { long: `${kept}😀` } });
  await traces.close();
  await until(() => expect(collector.spans).toHaveLength(count), SOON);
  expect(collector.spans[0].attributes).toEqual({ long: `${kept}\ufffd` });
});

test('the sampled flag decides for requests with a trace context, and the ratio for others', async () => {
  const never = readTraces({
    OTEL_EXPORTER_OTLP_ENDPOINT: url,
    OTEL_TRACES_SAMPLER_ARG: '0',
  });
  const some = new Traces(never!, '1', systemClock, { info() {}, warn() {} });
  expect(some.begin('')).toBeUndefined();
  expect(some.begin('nonsense')).toBeUndefined();
  expect(some.begin(SAMPLED.traceparent)?.traceId).toBe(TRACE);
  expect(traces.begin(SAMPLED.traceparent.replace(/01$/, '00'))).toBeUndefined();
});

test('an invalid traceparent is ignored', async () => {
  const hex = (length: number) =>
    fc.string({ unit: fc.constantFrom(...'0123456789abcdef'), minLength: length, maxLength: length });
  await fc.assert(
    fc.property(hex(32), hex(16), fc.nat(255), (traceId, spanId, flags) => {
      const header = `00-${traceId}-${spanId}-${flags.toString(16).padStart(2, '0')}`;
      const isValid = /[^0]/.test(traceId) && /[^0]/.test(spanId);
      const expected = isValid ? { traceId, spanId, isSampled: flags % 2 === 1 } : undefined;
      expect(readTraceparent(header)).toEqual(expected);
      expect(readTraceparent(header.replace(/^00/, '01') + '-more')).toEqual(expected);
      for (const wrong of [`${header}-more`, header.replace(/^00/, 'ff'), header.slice(1), ` ${header}`])
        expect(readTraceparent(wrong)).toBeUndefined();
    }),
  );
  await fc.assert(
    fc.property(fc.string({ unit: 'binary' }), (text) => {
      expect(readTraceparent(text)).toBeUndefined();
    }),
  );
});
