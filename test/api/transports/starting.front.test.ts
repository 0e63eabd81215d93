import { afterEach, beforeEach, expect, test } from 'vitest';
import type { Listener } from '../../../src/api/transports/listeners/listener.ts';
import { Outages } from '../../../src/cluster/routing/outages.ts';
import { respondWhileStarting } from '../../../src/api/transports/http/starting.ts';
import { newListener } from '../rig/listener.ts';
import { LIMITS } from '../../../src/platform/limits.ts';
import { problem } from '../../../src/protocol/openapi/schemas.ts';
import { SteppedClock } from '../rig/stepped-clock.ts';

let lines: string[] = [];
const log = {
  info: (_: unknown, message: string) => void lines.push(message),
  warn: (_: unknown, message: string) => void lines.push(message),
};
const clock = new SteppedClock(0);

let outages: Outages;
let listener: Listener;
let url: string;

beforeEach(async () => {
  lines = [];
  outages = new Outages(log, clock);
  listener = newListener(respondWhileStarting(['s0', 's1'], outages));
  url = `http://127.0.0.1:${await listener.listen('127.0.0.1', 0)}`;
});

afterEach(() => listener.close());

test('a starting process is alive but not ready, rejects requests, and says why', async () => {
  outages.lost('s1', { reason: 'connection refused', detail: 'http://10.0.0.7:2379: connection refused' });
  expect((await fetch(`${url}/healthz`)).status).toBe(200);
  const ready = await fetch(`${url}/readyz`);
  expect([ready.status, await ready.json()]).toEqual([
    503,
    {
      ready: false,
      shards: [
        { name: 's0', up: false },
        { name: 's1', up: false, reason: 'connection refused' },
      ],
    },
  ]);
  for (const [method, path] of [
    ['POST', '/v1/locks/a'],
    ['GET', '/v1/locks'],
    ['GET', '/v1/ws'],
  ]) {
    const response = await fetch(url + path, { method, ...(method === 'POST' && { body: '{}' }) });
    expect(response.status).toBe(503);
    expect(response.headers.get('retry-after')).toBe('1');
    const body = problem.parse(await response.json());
    expect(body).toMatchObject({ code: 'shard_unavailable', retryable: true });
    expect(body.detail).toBe('The service is starting and is waiting for shard s1: connection refused.');
  }
});

test('connections opened during startup switch to the next handler', async () => {
  expect((await fetch(`${url}/v1/cluster`)).status).toBe(503);
  listener.setHandler((res) => void res.end(Buffer.from('served'), false));
  expect(await (await fetch(`${url}/v1/cluster`)).text()).toBe('served');
});

test('an outage is logged once, again when its reason changes, and again after a minute', () => {
  const rejected = { reason: 'connection refused', detail: 'http://a:1: connection refused' };
  const unknown = { reason: 'name not found', detail: 'http://b:1: name not found' };
  for (let i = 0; i < 30; i++, clock.advance(1_000)) outages.lost('s0', i % 2 === 0 ? rejected : unknown);
  expect(lines).toEqual([
    "shard s0 can't be used: http://a:1: connection refused",
    "shard s0 can't be used: http://b:1: name not found",
  ]);
  lines = [];
  clock.advance(LIMITS.outageLogIntervalMs);
  outages.remind();
  outages.remind();
  expect(lines).toHaveLength(1);
  outages.back('s0');
  outages.back('s0');
  expect(lines[1]).toBe('shard s0 is available');
  expect(lines).toHaveLength(2);
});

test('the error for a port in use names the port and the fix', async () => {
  const second = newListener();
  const port = Number(new URL(url).port);
  await expect(second.listen('127.0.0.1', port)).rejects.toThrow(
    `cannot listen on 127.0.0.1:${port}: the port is in use; choose another one with --port`,
  );
  await second.close();
});
