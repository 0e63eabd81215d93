/** Commands against a server that lacks what they need. It responds as the releases up to 0.3.0 did. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { useFolder } from '../../folder.ts';
import { holdfast } from '../command.ts';

const RESPONSES: Readonly<Record<string, [status: number, body: Record<string, unknown>]>> = {
  '/v1/cluster': [200, { processes: [], shards: [] }],
  '/v1/activity': [200, { processes: [], missing: [] }],
  '/v1/shards': [200, { version: 0, slotsToMove: 0, obstacles: [], shards: [] }],
  '/v1/locks': [400, { code: 'bad_request', detail: 'sessionOwners is not a parameter of this request' }],
};

const folder = useFolder();
const server = createServer((request, response) => {
  const [status, body] = RESPONSES[request.url!.split('?')[0]] ?? [
    404,
    { code: 'not_found', detail: 'No such route.' },
  ];
  response
    .writeHead(status, { 'content-type': 'application/json' })
    .end(JSON.stringify({ type: `urn:holdfast:error:${String(body['code'])}`, ...body }));
});
beforeAll(() => once(server.listen(0, '127.0.0.1'), 'listening').then(() => {}));
afterAll(() => void server.close());

it.concurrent.each([
  'wait',
  'ls',
  'top',
  'shards status',
  'jobs ls',
  'jobs show a',
  'jobs reset a b',
  'jobs skip a b',
])('%s says that the server is too old', async (command) => {
  const HOLDFAST_URL = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const { code, stderr } = await holdfast([...command.split(' '), '--json'], folder, {
    HOLDFAST_URL,
  });
  expect(code).toBe(69);
  expect(stderr).toMatch(/server_too_old.*the server is too old for .*: upgrade it to 0\.\d+\.0 or later/);
});
