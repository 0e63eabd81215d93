/** A URL that almost leads to the service. The error says what to change. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { expect } from 'vitest';
import { until } from '../../../harness/patience.ts';
import { EVENTUALLY, open, scenario } from '../stage.ts';

scenario('a redirect is reported with its target, but without the query', async (scene) => {
  const location = 'https://locks.example/login?state=sesame';
  const proxy = createServer((_request, response) => response.writeHead(308, { location }).end());
  await once(proxy.listen(0, '127.0.0.1'), 'listening');
  scene.onTestFinished(() => void proxy.close());
  const urls = [`http://127.0.0.1:${(proxy.address() as AddressInfo).port}`];
  const client = await open(scene, { urls, timeoutMs: 300 });
  // A call may run out of time before its first attempt has failed, and then knows no cause.
  const message = await until(async () => {
    const error = await client.get('a').catch((reason) => reason);
    return error.message.includes('status 308') && error.message;
  }, EVENTUALLY);
  expect(message).toContain('it redirects to "https://locks.example/login"');
});
