/** Compares docs/reference/api.md with the code. */
import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { CODES } from '../../src/platform/errors.ts';
import { ROUTES } from '../../src/protocol/openapi/routes.ts';
import { acquireBody } from '../../src/protocol/openapi/schemas.ts';

const page = readFileSync(new URL('../../docs/reference/api.md', import.meta.url), 'utf8');

test('lists exactly the routes that exist', () => {
  const section = page.split(/^## /m).find((text) => text.startsWith('Routes\n'))!;
  const listed = section.match(/(?<=`)[A-Z]+ \/[^`]*/g)!;
  const routes = Object.values(ROUTES).map(({ method, path }) => `${method} ${path}`);
  expect(listed.toSorted()).toEqual(routes.toSorted());
});

test('has a row for every field of an acquire', () => {
  const fields = page.match(/^\| `[^|]+/gm)!.join('');
  expect(Object.keys(acquireBody.shape).filter((field) => !fields.includes(`\`${field}\``))).toEqual([]);
});

test('lists every error code with its status and whether it can be retried', () => {
  const rows = [...page.matchAll(/^\| `(\w+)` +\| (\d{3}) +\| (yes|no) /gm)];
  const listed = rows.map(([, code, status, retry]) => [code, Number(status), retry === 'yes']);
  const codes = Object.entries(CODES).filter(([code]) => code !== 'not_owner');
  expect(listed).toEqual(codes.map(([code, { status, retryable }]) => [code, status, retryable]));
});
