/**
 * Compares docs/reference/api.md with /openapi.json, to find calls, fields and codes that only one of them
 * has.
 */
import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { CODES } from '../../src/platform/errors.ts';
import { openApiText } from '../../src/protocol/openapi/document.ts';

interface Schema {
  readonly $ref?: string;
  readonly properties?: Readonly<Record<string, unknown>>;
}
interface Content {
  readonly content?: Readonly<Record<string, { readonly schema?: Schema }>>;
}
interface Call {
  readonly parameters?: readonly { readonly name: string; readonly in: string }[];
  readonly requestBody?: Content;
  readonly responses: Readonly<Record<string, Content>>;
}
interface OpenApi {
  readonly paths: Readonly<Record<string, Readonly<Record<string, Call>>>>;
  readonly components: { readonly schemas: Readonly<Record<string, Schema>> };
}

const openApi = JSON.parse(openApiText('0.0.0')) as OpenApi;
const page = readFileSync(new URL('../../docs/reference/api.md', import.meta.url), 'utf8');

/** By call, such as "GET /v1/locks": its text on the page. */
const sections = new Map(
  [...page.matchAll(/^### ((?:GET|POST|PUT|DELETE) \/\S*)\n([\s\S]*?)(?=^##|$(?![\s\S]))/gm)].map(
    ([, call, text]) => [call!, text!] as const,
  ),
);
const calls = Object.entries(openApi.paths).flatMap(([path, methods]) =>
  Object.entries(methods)
    .filter(([method]) => method !== 'parameters')
    .map(([method, call]) => [`${method.toUpperCase()} ${path}`, call] as const),
);

/** Names of the fields of a body. */
function fieldsOf(content: Content | undefined): string[] {
  const schema = content?.content?.['application/json']?.schema;
  if (schema?.$ref === undefined) return [];
  return Object.keys(openApi.components.schemas[schema.$ref.split('/').at(-1)!]?.properties ?? {});
}

test('describes exactly the calls that exist', () => {
  expect([...sections.keys()].sort()).toEqual(calls.map(([name]) => name).sort());
});

test.each(calls)('%s: names its parameters and the fields of its body', (name, call) => {
  const parameters = (call.parameters ?? []).map((parameter) => parameter.name);
  const missing = [...parameters, ...fieldsOf(call.requestBody)].filter(
    (word) => !new RegExp(`\\b${word}\\b`).test(sections.get(name)!),
  );
  expect(missing).toEqual([]);
});

test('names every field of a response', () => {
  const fields = calls.flatMap(([, { responses }]) => Object.values(responses).flatMap(fieldsOf));
  expect([...new Set(fields)].filter((field) => !new RegExp(`\\b${field}\\b`).test(page))).toEqual([]);
});

test('lists every error code with its status and whether it can be retried', () => {
  const rows = [...page.matchAll(/^\| `(\w+)` +\| (\d{3}) +\| (yes|no) /gm)];
  const listed = rows.map(([, code, status, retry]) => [code, Number(status), retry === 'yes']);
  const codes = Object.entries(CODES).filter(([code]) => code !== 'not_owner');
  expect(listed).toEqual(codes.map(([code, { status, retryable }]) => [code, status, retryable]));
});
