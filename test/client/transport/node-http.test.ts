/** Node's HTTP requests, against servers in this process: through a forward proxy, and to a wrong URL. */
import { once } from 'node:events';
import http from 'node:http';
import https from 'node:https';
import type { AddressInfo, Server } from 'node:net';
import { text } from 'node:stream/consumers';
import { expect, onTestFinished, test, vi } from 'vitest';
import { createAuthority } from '../../../src/cli/dev/local-authority.ts';
import { sendInNode } from '../../../src/client/transport/node/node-http.ts';
import { readJson } from '../../../src/client/transport/reading.ts';

const PATIENCE_MS = 600_000;

async function listen(server: Server): Promise<string> {
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => void server.close());
  return `127.0.0.1:${(server.address() as AddressInfo).port}`;
}

/** Responds with what it has received. Like many proxies, it refuses CONNECT. */
const echo = (): http.Server =>
  http.createServer((request, response) => {
    const { method, url, headers } = request;
    void text(request).then((body) => response.end(JSON.stringify({ method, url, headers, body })));
  });

const read = (url: string): Promise<unknown> =>
  readJson([{ url, apiKey: undefined }], '/v1/locks', PATIENCE_MS);

test('a request has a User-Agent', async () => {
  expect(await read(`http://${await listen(echo())}`)).toMatchObject({ headers: { 'user-agent': 'node' } });
});

test.for(['GET', 'POST'])('a %s for an http: URL goes to the proxy as it is', async (method) => {
  const [proxy, service] = [await listen(echo()), await listen(http.createServer())];
  vi.stubEnv('no_proxy', '');
  onTestFinished(() => void vi.unstubAllEnvs());
  onTestFinished(http.setGlobalProxyFromEnv({ http_proxy: `http://user:p%40ss@${proxy}` }));
  const url = `http://${service}/prefix/v1/locks/a%2Fb?limit=1`;
  const body = method === 'POST' ? '{}' : '';
  const response = await sendInNode(url, { method, body, headers: { authorization: 'Bearer key' } });
  expect(JSON.parse(response.text)).toMatchObject({
    method,
    url,
    body,
    headers: {
      host: service,
      authorization: 'Bearer key',
      'proxy-authorization': `Basic ${btoa('user:p@ss')}`,
      'user-agent': 'node',
    },
  });
});

test('a redirect is reported with its target, but without the query', async () => {
  const location = 'https://locks.example/v1/locks?state=sesame';
  const server = http.createServer((_request, response) => response.writeHead(308, { location }).end());
  await expect(read(`http://${await listen(server)}`)).rejects.toMatchObject({
    code: 'status_308',
    message: expect.stringMatching(/: it redirects to "https:..locks.example.v1.locks"$/),
  });
});

test('a plain request to a port with TLS names the likely cause', async () => {
  const certificate = await (await createAuthority(Date.now())).issue();
  await expect(read(`http://${await listen(https.createServer(certificate))}`)).rejects.toMatchObject({
    code: 'unavailable',
    cause: { code: 'ECONNRESET', message: expect.stringContaining('if it takes only TLS, use https://') },
  });
});

test('a hang-up on a connection that has worked is not blamed on TLS', async () => {
  const server = http.createServer(({ method, socket }, response) =>
    method === 'GET' ? response.end('{}') : socket.destroy(),
  );
  const url = `http://${await listen(server)}`;
  await read(url);
  await expect(sendInNode(url, { method: 'POST' })).rejects.toThrow('socket hang up');
});
