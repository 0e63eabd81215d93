import { expect, test } from 'vitest';
import { LIMITS } from '../../src/platform/limits.ts';
import { openApiText } from '../../src/protocol/openapi/document.ts';
import { type Schema, violation } from '../e2e/api-document.ts';

interface Call {
  operationId?: string;
  description?: string;
  parameters?: { name: string; required?: boolean; description?: string }[];
  requestBody?: Schema;
  security?: unknown;
  responses?: Record<string, unknown>;
}

interface Document {
  openapi: string;
  info: { version: string };
  security: unknown;
  paths: Record<string, Record<string, Call>>;
  components: {
    schemas: Record<string, { properties?: Record<string, unknown>; additionalProperties?: unknown }>;
  };
  'x-limits': Record<string, number>;
}

const document = JSON.parse(openApiText('1.2.3')) as Document;

test('lists the version and every call', () => {
  expect(document.openapi).toMatch(/^3\.1/);
  expect(document.info.version).toBe('1.2.3');
  expect(Object.keys(document.paths['/v1/locks/{name}'])).toEqual([
    'parameters',
    'post',
    'put',
    'delete',
    'get',
  ]);
  for (const path of [
    '/v1/locks',
    '/v1/locks/{name}/verify',
    '/v1/batch',
    '/v1/sessions',
    '/v1/cluster',
    '/v1/ws',
    '/healthz',
    '/readyz',
    '/metrics',
  ]) {
    expect(document.paths).toHaveProperty([path]);
  }
});

test('every route needs a key, if keys are in use, except the health checks', () => {
  expect(document.security).toEqual([{ key: [] }, {}]);
  for (const [path, methods] of Object.entries(document.paths)) {
    const isOpen = path === '/healthz' || path === '/readyz';
    for (const [method, { security, responses }] of Object.entries(methods)) {
      if (method === 'parameters') continue;
      expect([path, security]).toEqual([path, isOpen ? [] : undefined]);
      expect('401' in responses!).toBe(!isOpen);
    }
  }
});

test('every reference resolves', () => {
  const references = [...openApiText('1.2.3').matchAll(/"#\/components\/schemas\/(\w+)"/g)].map(
    ([, name]) => name,
  );
  expect(references.length).toBeGreaterThan(10);
  for (const name of references) expect(document.components.schemas).toHaveProperty([name]);
});

test('describes waiting, forced release and sessions', () => {
  const lock = document.paths['/v1/locks/{name}'];
  const named = (call: Call): string[] =>
    (call.parameters ?? []).map(({ name, required }) => (required === true ? `${name}!` : name));
  expect(named(lock.post)).toEqual(['Idempotency-Key', 'Holdfast-Standby']);
  expect(named(lock.put)).toEqual(['Holdfast-Lock-Token!']);
  expect(named(lock.delete)).toEqual(['Holdfast-Lock-Token', 'outcome', 'force', 'reason', 'fencingToken']);
  const { properties } = document.components.schemas.AcquireBody;
  expect(properties?.waitMs).toMatchObject({ minimum: 0, maximum: LIMITS.waitMsMax, default: 0 });
  expect(properties?.limit).toMatchObject({ minimum: 1, maximum: LIMITS.holdersMax });
  expect(properties?.mode).toMatchObject({ enum: ['exclusive', 'shared', 'semaphore'] });
  expect(document.components.schemas.BatchBody.properties?.atomic).toMatchObject({ type: 'boolean' });
  expect(document['x-limits']).toMatchObject({ waitersMax: 1_000, standingMax: LIMITS.standingMax });
  expect(openApiText('1.2.3')).not.toMatch(/not supported/);
});

test('lists the limits and the error codes of each status', () => {
  expect(document['x-limits']).toMatchObject({
    frameBytesMax: LIMITS.frameBytesMax,
    batchOpsMax: LIMITS.batchOpsMax,
  });
  expect(document.components.schemas.AcquireBody.properties?.ttlMs).toMatchObject({
    minimum: LIMITS.ttlMsMin,
    maximum: LIMITS.ttlMsMax,
  });
  expect(document.components.schemas.AcquireBody.additionalProperties).toBe(false);
  const { responses } = document.paths['/v1/locks/{name}'].post;
  expect(responses?.['503']).toMatchObject({
    description: 'shard_unavailable, overloaded, moving, draining',
  });
});

test('every operation has an operationId of its own', () => {
  const calls = Object.values(document.paths).flatMap((methods) => Object.values(methods));
  const ids = calls.filter((call) => 'responses' in call).map(({ operationId }) => operationId);
  expect(ids.filter((id) => !/^[a-z][A-Za-z]+$/.test(id ?? ''))).toEqual([]);
  expect(new Set(ids).size).toBe(ids.length);
});

test('every parameter and field of a request is explained, by itself or by its operation', () => {
  const calls = Object.values(document.paths).flatMap((methods) => Object.values(methods));
  const unexplained = calls.flatMap(({ operationId, description, parameters = [], requestBody }) => {
    const body =
      document.components.schemas[requestBody?.content['application/json'].schema.$ref.split('/').at(-1)];
    const fields = Object.entries((body?.properties ?? {}) as Schema).map(([name, field]) => ({
      name,
      description: field.description,
    }));
    return [...parameters, ...fields]
      .filter((one) => one.description === undefined && !new RegExp(`\`${one.name}[\`=]`).test(description!))
      .map(({ name }) => `${operationId} ${name}`);
  });
  expect(unexplained).toEqual([]);
});

test('an adopt can name its owner', () => {
  const { AdoptBody } = document.components.schemas as Record<string, Schema>;
  expect(violation(AdoptBody, { newLockToken: 't'.repeat(22), owner: 'web-2' })).toBe('');
});

test.each([{ sessionId: 's'.repeat(22) }, { mode: 'semaphore', limit: 2 }, { waitMs: 5 }])(
  'an acquire with %j stays valid when a generated client adds the defaults',
  (fields) => {
    const { AcquireBody, BatchBody } = document.components.schemas as Record<string, Schema>;
    const defaultsOf = ({ properties }: Schema): object =>
      Object.fromEntries(
        Object.entries<Schema>(properties).flatMap(([name, field]) =>
          'default' in field ? [[name, field.default]] : [],
        ),
      );
    expect(violation(AcquireBody, { ...defaultsOf(AcquireBody), ...fields })).toBe('');
    if ('waitMs' in fields) return;
    const item = {
      ...defaultsOf(BatchBody.properties.ops.items),
      op: 'acquire',
      name: 'a',
      ...fields,
    };
    expect(violation(BatchBody, { ...defaultsOf(BatchBody), ops: [item] })).toBe('');
  },
);

test('a generated client adds no defaults to the ops of a batch', () => {
  const { items } = (document.components.schemas as Record<string, Schema>).BatchBody.properties.ops;
  expect(Object.values<Schema>(items.properties).filter((field) => 'default' in field)).toEqual([]);
});

test('every integer that can exceed 32 bits says so', () => {
  const narrow: Schema[] = [];
  JSON.parse(openApiText('1.2.3'), (_, part: Schema) => {
    if (part?.type === 'integer' && !(part.maximum < 2 ** 31) && part.format !== 'int64') narrow.push(part);
    return part;
  });
  expect(narrow).toEqual([]);
});

/** The parts of these schemas, and of those that they refer to, for which `test` is true. */
function partsOf(schemas: unknown, test: (part: Schema) => boolean): Schema[] {
  const found: Schema[] = [];
  JSON.stringify(schemas, (_, part: Schema) => {
    if (typeof part !== 'object' || part === null) return part;
    if (test(part)) found.push(part);
    const [, , kind, name] = part.$ref?.split('/') ?? [];
    return kind === undefined ? part : [(document.components as Schema)[kind][name]];
  });
  return found;
}

test('a new value or field in a response breaks no generated client', () => {
  const calls = Object.values(document.paths).flatMap((methods) => Object.values(methods));
  const responses = calls.map((call) => call.responses);
  const isClosed = (part: Schema): boolean =>
    'enum' in part || 'const' in part || 'oneOf' in part || part.additionalProperties === false;
  expect(partsOf(responses, isClosed)).toEqual([]);
  expect(partsOf(responses, (part) => part['x-extensible-enum']?.includes('lock_held'))).not.toEqual([]);
});

test('only strings are enumerated, because generators turn other values into strings', () => {
  const isFixed = (part: Schema): boolean =>
    ['boolean', 'integer', 'number'].includes(part.type) && ('enum' in part || 'const' in part);
  expect(partsOf(document, isFixed)).toEqual([]);
});
