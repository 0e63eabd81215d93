/** HEAD must respond like GET but without the body, which clients would read as the next response. */
import { Agent, type IncomingHttpHeaders, request } from 'node:http';
import { afterAll, afterEach, beforeAll, expect, test } from 'vitest';
import { call, expectQuiet } from '../../rig/calls.ts';
import { raw, type Rig, startRig } from '../../rig/rig.ts';
import { rejecting } from '../../rig/fate.ts';

let rig: Rig;
/** All requests share a connection, so that a leftover of one response would break the next. */
const agent = new Agent({ keepAlive: true, maxSockets: 1 });

beforeAll(async () => {
  rig = await startRig({ allowOrigins: ['https://app.example'] });
  await call(rig, 'POST', '/v1/locks/caf%C3%A9', { owner: 'Zoë' });
});

afterEach(() => expectQuiet(rig));

afterAll(() => {
  agent.destroy();
  rig.stop();
});

interface Got {
  status: number | undefined;
  headers: IncomingHttpHeaders;
  bytes: number;
  port: number | undefined;
}

function ask(method: string, path: string, headers: Record<string, string> = {}): Promise<Got> {
  return new Promise((resolve, reject) => {
    const asked = request(rig.url + path, { method, agent, headers }, (response) => {
      const port = response.socket.localPort;
      let bytes = 0;
      response.on('data', (chunk: Buffer) => (bytes += chunk.length));
      response.on('end', () =>
        resolve({ status: response.statusCode, headers: response.headers, bytes, port }),
      );
    });
    asked.on('error', reject);
    asked.end();
  });
}

test.each([
  ['/healthz', 200],
  ['/readyz', 200],
  ['/metrics', 200],
  ['/openapi.json', 200],
  ['/v1/cluster', 200],
  ['/v1/locks', 200],
  ['/v1/locks/caf%C3%A9', 200],
  ['/v1/locks/nobodys', 200],
  ['/v1/locks/a?x=1', 400],
  ['/v1/locks/%ff', 400],
  ['/v1/ws', 400],
  ['/nowhere', 404],
  ['/v1/locks/a/b', 404],
  ['/v1/batch', 405],
  ['/v1/locks/a/verify', 405],
  ['/v1/sessions', 400],
])('HEAD %s: %i', async (path, status) => {
  const get = await ask('GET', path);
  const head = await ask('HEAD', path);
  expect([get.status, head.status]).toEqual([status, status]);
  expect(head.bytes).toBe(0);
  expect(head.headers['content-type']).toBe(get.headers['content-type']);
  expect(head.headers.allow).toBe(get.headers.allow);
  // Numbers and times may differ in length between two responses.
  const isSteady = !['/metrics', '/v1/cluster', '/v1/locks', '/v1/locks/caf%C3%A9'].includes(path);
  if (isSteady) expect(head.headers['content-length']).toBe(String(get.bytes));
  expect((await ask('GET', '/healthz')).port).toBe(head.port);
});

test('HEAD for a rejected request', async () => {
  expect((await ask('HEAD', '/healthz', { origin: 'https://evil.example' })).status).toBe(403);
  rig.worker.fate = rejecting('moving');
  const head = await ask('HEAD', '/v1/locks/a');
  expect([head.status, head.headers['retry-after'], head.bytes]).toEqual([503, '1', 0]);
});

test('a response without content has no length either', async () => {
  const preflight = 'OPTIONS /v1/locks HTTP/1.1\r\nHost: x\r\nOrigin: https://app.example\r\n\r\n';
  const { text } = await raw(rig.port, preflight);
  expect(text).toContain('HTTP/1.1 204');
  expect(text).not.toContain('Content-Length');
  expect(text.endsWith('\r\n\r\n')).toBe(true);
});
