import { expect, test } from 'vitest';
import { findTraces, parseCollector, readTraces } from '../../../src/platform/config/traces.ts';

const ENDPOINT = { OTEL_EXPORTER_OTLP_ENDPOINT: 'http://collector:4318' };

test('tracing is on only with an endpoint', () => {
  expect(readTraces({})).toBeUndefined();
  expect(readTraces({ OTEL_EXPORTER_OTLP_ENDPOINT: '', OTEL_TRACES_SAMPLER: 'nonsense' })).toBeUndefined();
  expect(readTraces({ ...ENDPOINT, OTEL_SDK_DISABLED: 'true' })).toBeUndefined();
  expect(readTraces({ ...ENDPOINT, OTEL_TRACES_EXPORTER: 'none' })).toBeUndefined();
  expect(readTraces(ENDPOINT)).toEqual({
    url: 'http://collector:4318/v1/traces',
    headers: {},
    timeoutMs: 10_000,
    resource: { 'service.name': 'holdfast' },
    ratio: 1,
    followsClient: true,
  });
});

test('trace-specific variables take precedence over general ones', () => {
  const settings = readTraces({
    OTEL_EXPORTER_OTLP_ENDPOINT: 'http://collector:4318/all/',
    OTEL_EXPORTER_OTLP_TIMEOUT: '5',
    OTEL_EXPORTER_OTLP_TRACES_TIMEOUT: '7',
    OTEL_EXPORTER_OTLP_HEADERS: 'a=1',
    OTEL_EXPORTER_OTLP_TRACES_HEADERS: 'x-key=a%3Db==, b = %C3%BC ',
    OTEL_SERVICE_NAME: 'locks',
    OTEL_RESOURCE_ATTRIBUTES: 'service.name=other,service.namespace=shop',
    OTEL_TRACES_SAMPLER: 'traceidratio',
    OTEL_TRACES_SAMPLER_ARG: '0.25',
  });
  expect(settings).toEqual({
    url: 'http://collector:4318/all/v1/traces',
    headers: { 'x-key': 'a=b==', b: 'ü' },
    timeoutMs: 7,
    resource: { 'service.name': 'locks', 'service.namespace': 'shop' },
    ratio: 0.25,
    followsClient: false,
  });
  const own = { ...ENDPOINT, OTEL_EXPORTER_OTLP_TRACES_ENDPOINT: 'https://traces.example/in' };
  expect(readTraces(own)?.url).toBe('https://traces.example/in');
});

test("Holdfast's settings take precedence over the variables", () => {
  const environment = {
    ...ENDPOINT,
    OTEL_SDK_DISABLED: 'true',
    OTEL_EXPORTER_OTLP_PROTOCOL: 'grpc',
    OTEL_TRACES_SAMPLER: 'always_on',
    OTEL_SERVICE_NAME: 'locks',
  };
  expect(readTraces(environment, parseCollector('https://own:1/v1/traces/'), 0.1)).toMatchObject({
    url: 'https://own:1/v1/traces',
    ratio: 0.1,
    resource: { 'service.name': 'locks' },
  });
});

test.each([
  ['OTEL_EXPORTER_OTLP_ENDPOINT', 'collector:4318', 'is "collector:4318"; allowed: a URL'],
  ['OTEL_EXPORTER_OTLP_ENDPOINT', 'http://me:secret@collector', 'put credentials in'],
  ['OTEL_EXPORTER_OTLP_PROTOCOL', 'grpc', 'is "grpc"; allowed: http/json'],
  ['OTEL_EXPORTER_OTLP_HEADERS', 'a=secret%E2%82%AC', 'is not usable; allowed: names'],
  ['OTEL_EXPORTER_OTLP_TIMEOUT', '1s', 'is "1s"; allowed: milliseconds'],
  ['OTEL_EXPORTER_OTLP_HEADERS', 'secret', 'is not usable; allowed: name=value'],
  ['OTEL_EXPORTER_OTLP_HEADERS', 'a=secret%0d%0ab', 'is not usable; allowed: name=value'],
  ['OTEL_TRACES_SAMPLER', 'jaeger_remote', 'is "jaeger_remote"; allowed: always_on'],
  ['OTEL_TRACES_SAMPLER_ARG', '2', 'is "2"; allowed: a number from 0 to 1'],
])('rejects %s=%s', (name, value, message) => {
  const reject = (): unknown => readTraces({ ...ENDPOINT, [name]: value });
  expect(reject).toThrow(name);
  expect(reject).toThrow(message);
  if (value.includes('secret')) expect(reject).not.toThrow('secret');
});

test('unusable variables turn tracing off, but unusable settings are rejected', () => {
  const environment = { ...ENDPOINT, OTEL_EXPORTER_OTLP_PROTOCOL: 'grpc' };
  expect(findTraces(environment)).toEqual({
    tracesProblem: expect.stringMatching(/^OTEL_EXPORTER_OTLP_PROTOCOL is "grpc"; allowed: http/),
  });
  const sampled = { OTEL_TRACES_SAMPLER: 'nonsense' };
  expect(() => findTraces(sampled, 'http://own:1/v1/traces')).toThrow('OTEL_TRACES_SAMPLER');
});
