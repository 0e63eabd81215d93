/** What a client does in the background belongs to none of the requests that use it. */
import { AsyncLocalStorage } from 'node:async_hooks';
import { expect, test } from 'vitest';
import { until } from '../../../../harness/patience.ts';
import { http } from '../../../../src/client/http-link.ts';
import { useServer } from '../server.ts';

const live = useServer();
const request = new AsyncLocalStorage<string>();

test.for([undefined, http])(
  'a loss listener runs in no request, with the transport %o',
  async (transport) => {
    const name = `contexts/${transport?.name}`;
    const holdfast = request.run('creates the client', () => live.client({ transport }));
    await request.run('connects', () => holdfast.get(name));
    const seen = await request.run('holds', async () => {
      const { signal } = await holdfast.acquire(name, { ttlMs: 3_000 });
      const lost = new Promise((resolve) =>
        signal.addEventListener('abort', () => resolve(request.getStore())),
      );
      await live.client().forceRelease(name, { reason: 'test' });
      return lost;
    });
    expect(seen).toBeUndefined();
  },
);

test('a renewal asks for its token in no request', async () => {
  const seen: unknown[] = [];
  const holdfast = live.client({ transport: http, apiKey: () => (seen.push(request.getStore()), '') });
  await request.run('holds', () => holdfast.acquire('contexts/renewed', { ttlMs: 3_000 }));
  seen.length = 0;
  await until(() => expect(seen).not.toEqual([]));
  expect(seen).not.toContain('holds');
});
