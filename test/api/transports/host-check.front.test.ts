/** The check of the Host header, over HTTP, in handshakes, and while the process starts. */
import { request } from 'node:http';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { systemClock } from '../../../src/platform/clock.ts';
import { HostCheck } from '../../../src/api/transports/http/host-check.ts';
import { Outages } from '../../../src/cluster/routing/outages.ts';
import { respondWhileStarting } from '../../../src/api/transports/http/starting.ts';
import { newListener } from '../rig/listener.ts';
import { type Rig, startRig } from '../rig/rig.ts';

const SETTINGS = {
  keys: undefined,
  allowHost: ['Locks.example'],
  allowOrigin: ['https://console.example'],
  advertise: 'tunnel.example:7420',
};
const HANDSHAKE = {
  connection: 'Upgrade',
  upgrade: 'websocket',
  'sec-websocket-key': 'AAAAAAAAAAAAAAAAAAAAAA==',
  'sec-websocket-version': '13',
};

let rejected = 0;
const hosts = new HostCheck(SETTINGS, () => rejected++);
const starting = newListener(
  respondWhileStarting(['s0'], new Outages({ info() {}, warn() {} }, systemClock), hosts),
);
let startingPort: number;
let rig: Rig;

beforeAll(async () => {
  rig = await startRig({ hosts });
  startingPort = await starting.listen('127.0.0.1', 0);
});

afterAll(async () => {
  rig.stop();
  await starting.close();
});

function statusOf(port: number, path: string, headers: Record<string, string>): Promise<number> {
  return new Promise((resolve, reject) => {
    request({ host: '127.0.0.1', port, path, headers, agent: false })
      .on('response', (response) => resolve(response.resume().statusCode!))
      .on('upgrade', (response, socket) => {
        socket.destroy();
        resolve(response.statusCode!);
      })
      .on('error', reject)
      .end();
  });
}

async function statusesFor(host: string): Promise<number[]> {
  return [
    await statusOf(rig.port, '/v1/locks', { host }),
    await statusOf(rig.port, '/metrics', { host }),
    await statusOf(rig.port, '/v1/ws', { host, ...HANDSHAKE }),
    await statusOf(rig.port, '/v1/peer', { host, ...HANDSHAKE }),
    await statusOf(startingPort, '/v1/locks', { host }),
    await statusOf(startingPort, '/v1/ws', { host, ...HANDSHAKE }),
  ];
}

test.each([
  ['http://127.0.0.1:8080', '127.0.0.1:8080', 200],
  ['https://localhost', 'localhost', 200],
  ['http://[::1]:8080', '[::1]:8080', 200],
  ['http://127.0.0.1:3000', '127.0.0.1:8080', 403],
  ['http://locks.example', 'locks.example', 403],
])('behind a proxy, a page of %s that calls %s gets %d', async (origin, host, status) => {
  expect(await statusOf(rig.port, '/v1/locks', { host, origin })).toBe(status);
});

test.each([
  '127.0.0.1:7420',
  '[::1]:7420',
  '[::1]',
  '10.1.2.3',
  'LOCALHOST:80',
  'localhost.',
  'app.localhost:3000',
  'locks.example:8443',
  'console.example',
  'tunnel.example:7420',
])('%s is allowed', async (host) => {
  expect(await statusesFor(host)).toEqual([200, 200, 101, 101, 503, 503]);
});

test.each([
  'other.example:7420',
  'holdfast',
  '127.0.0.1.other.example',
  'localhost.other.example',
  'otherlocalhost',
  'sub.locks.example',
  'localhost:7420@other.example',
  '[other.example]',
])('%s is rejected and counted', async (host) => {
  rejected = 0;
  expect(await statusesFor(host)).toEqual([403, 403, 403, 403, 403, 403]);
  expect(rejected).toBe(6);
});

test('a probe may send any name, which does not allow that name on other paths', async () => {
  const headers = { host: 'holdfast' };
  expect(await statusOf(startingPort, '/healthz', headers)).toBe(200);
  expect(await statusOf(rig.port, '/readyz', headers)).toBe(200);
  expect(await statusOf(rig.port, '/v1/locks', headers)).toBe(403);
});

test('with keys every name is allowed', async () => {
  const other = await startRig({ hosts: new HostCheck({ ...SETTINGS, keys: 'keys.yaml' }, () => {}) });
  expect(await statusOf(other.port, '/v1/locks', { host: 'other.example' })).toBe(200);
  other.stop();
});
