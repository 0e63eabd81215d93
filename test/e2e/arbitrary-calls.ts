/** Generates HTTP requests from the OpenAPI document: valid requests, and requests with junk in any field. */
import * as fc from 'fast-check';
import type { Operation, Schema } from './api-document.ts';

export interface Call {
  readonly parameters: Readonly<Record<string, unknown>>;
  /** Undefined for a request without a body. */
  readonly body: unknown;
}

/** A placeholder for arrays that are nested too deeply to build as a value. */
const DEEP = '<deep>';

const junk = fc.oneof(
  fc.constantFrom<unknown>(null, true, -1, 0, 1.5, 2 ** 53, 1e300, '', '.', '\0', '\ud800', '%', [], {}, [
    null,
  ]),
  fc.constantFrom<unknown>(
    { toString: 1, valueOf: 1 },
    { toJSON: 1 },
    JSON.parse('{"__proto__":{"length":9}}'),
  ),
  fc.constantFrom<unknown>(DEEP, 'x'.repeat(700), 'é'.repeat(300)),
  fc.jsonValue({ maxDepth: 2 }),
);

/** Fields whose full range would make the service wait, or connect to a made-up address. */
const TAMED: Readonly<Record<string, readonly unknown[]>> = {
  waitMs: [0, 1],
  balance: [false],
  engine: ['embedded'],
};

function valuesOf(schema: Schema, withJunk: boolean): fc.Arbitrary<unknown> {
  const regular = regularValuesOf(schema, withJunk);
  return withJunk ? fc.oneof({ arbitrary: regular, weight: 4 }, { arbitrary: junk, weight: 1 }) : regular;
}

/** Ignores rules between fields, so some of these values are invalid, too. */
function regularValuesOf(schema: Schema, withJunk: boolean): fc.Arbitrary<unknown> {
  const options: Schema[] | undefined = schema.oneOf ?? schema.anyOf ?? schema.then?.oneOf;
  if (options !== undefined) return fc.oneof(...options.map((one) => valuesOf(one, withJunk)));
  if ('const' in schema || 'enum' in schema) return fc.constantFrom(...(schema.enum ?? [schema.const]));
  switch (schema.type) {
    case 'boolean':
      return fc.boolean();
    case 'integer':
      return fc.constantFrom(schema.minimum, Math.min(schema.minimum + 7, schema.maximum), schema.maximum);
    case 'array':
      return fc.array(valuesOf(schema.items, withJunk), { maxLength: 2 });
    case 'object':
      return objectsOf(schema, withJunk);
    default:
      return stringsOf(schema);
  }
}

/** Half of them have only the required fields, since few combinations of the others are valid. */
function objectsOf({ properties = {}, required = [] }: Schema, withJunk: boolean): fc.Arbitrary<unknown> {
  const fields = fieldsOf(properties, withJunk);
  const least = Object.fromEntries(Object.entries(fields).filter(([name]) => required.includes(name)));
  return fc.oneof(fc.record(fields, { requiredKeys: required }), fc.record(least));
}

function fieldsOf(properties: Schema, withJunk: boolean): Record<string, fc.Arbitrary<unknown>> {
  const entries = Object.entries<Schema>(properties).map(([name, schema]) => [
    name,
    name in TAMED ? fc.constantFrom(...TAMED[name]) : valuesOf(schema, withJunk),
  ]);
  return Object.fromEntries(entries);
}

function stringsOf({ format, then, pattern = then?.pattern, maxLength }: Schema): fc.Arbitrary<string> {
  if (format === 'date-time')
    return fc.constantFrom(
      '2026-12-18T03:12:00Z',
      '2016-12-31T23:59:60Z',
      '0001-01-01t00:00:00.123456789+23:59',
    );
  const matching = pattern === undefined ? fc.string() : fc.stringMatching(new RegExp(pattern));
  if (maxLength === undefined) return matching;
  const longest = ['a', 'é', '😀'].flatMap((one) => [1, 4].map((share) => one.repeat(maxLength / share)));
  return fc.oneof(matching, fc.constantFrom('a', 'b', '..', 'a/b?c#d%', ...longest));
}

export function callsOf(operation: Operation, withJunk: boolean): fc.Arbitrary<Call> {
  const schemas = Object.fromEntries(operation.parameters.map(({ name, schema }) => [name, schema]));
  const requiredKeys = operation.parameters.filter(({ required }) => required).map(({ name }) => name);
  const takesJunk = withJunk && operation.method !== 'GET';
  const bodies = operation.body
    ? valuesOf(operation.body, withJunk)
    : takesJunk
      ? junk
      : fc.constant(undefined);
  return fc.record({
    parameters: fc.record(fieldsOf(schemas, withJunk), { requiredKeys }),
    body: operation.body
      ? fc.option(bodies, { nil: undefined, freq: 12 })
      : fc.option(bodies, { nil: undefined, freq: 2 }),
  });
}

export interface Encoded {
  readonly target: string;
  readonly headers: Readonly<Record<string, string>>;
  readonly text: string | undefined;
}

export function encode(operation: Operation, { parameters, body }: Call): Encoded {
  let { path } = operation;
  const query = new URLSearchParams();
  const headers: Record<string, string> = {};
  for (const { name, in: location } of operation.parameters) {
    if (!(name in parameters)) continue;
    const value = parameters[name];
    const text = Buffer.from(typeof value === 'string' ? value : JSON.stringify(value)).toString();
    if (location === 'query') query.set(name, text);
    else if (location === 'header') headers[name] = text.replaceAll(/[^ -~]/g, '?');
    else path = path.replace(`{${name}}`, encodeURIComponent(text));
  }
  const deep = '['.repeat(10_000) + ']'.repeat(10_000);
  const text = body === undefined ? undefined : JSON.stringify(body).replaceAll(`"${DEEP}"`, deep);
  return { target: query.size === 0 ? path : `${path}?${query}`, headers, text };
}
