import { expect, test } from 'vitest';
import { type BoundRoute, Router } from '../../../../src/api/transports/http/router.ts';

function route(method: BoundRoute<string>['method'], path: string, isOpen = false): BoundRoute<string> {
  return { method, path, isOpen, handler: `${method} ${path}` };
}

test.each([
  ['/v1/locks', 'GET /v1/locks'],
  ['/v1/locks/extra', 'GET /v1/locks/{name}'],
  ['/v1/locks/a/extra', 'GET /v1/locks/{name}/extra'],
  ['/v1/jobs/s/extra', 'GET /v1/jobs/{name}/extra'],
  ['/v1/locks/a/', undefined],
  ['/v1/locks/a/b/extra', undefined],
  ['/extra', undefined],
])('%s is routed to %s', (path, handler) => {
  const paths = ['/v1/locks', '/v1/locks/{name}', '/v1/locks/{name}/extra', '/v1/jobs/{name}/extra'];
  const router = new Router(paths.map((one) => route('GET', one)));
  expect(router.find(path)?.handlers.get('GET')).toBe(handler);
});

test('a path needs a key unless all its routes are open', () => {
  const router = new Router([route('GET', '/a', true), route('POST', '/b'), route('GET', '/b', true)]);
  expect([router.find('/a')?.isOpen, router.find('/b')?.isOpen]).toEqual([true, false]);
});

test.each(['/v1/shards/{name}', '/v1/locks/all', '/v1/locks/{name}x', '/v1/locks/{name}/{id}'])(
  'declaring the unreachable path %s fails',
  (path) => expect(() => new Router([route('GET', path)])).toThrow(`cannot match the path ${path}`),
);

test('declaring a route twice fails', () => {
  expect(() => new Router([route('GET', '/a'), route('GET', '/a')])).toThrow('GET /a is declared twice');
});
