/** Requests that arrive while the process is stalled, and after that. */
import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { CODES } from '../../../src/platform/errors.ts';
import { MAYBE_STALE } from '../../../src/api/admission/restrictions.ts';
import { Freshness, StaleRequests } from '../../../src/api/admission/stale-requests.ts';
import { LIMITS } from '../../../src/platform/limits.ts';
import { Kind } from '../../../src/platform/op.ts';
import { type Rig, startRig } from '../rig/rig.ts';
import { binaryResponses, Client, frameOf, jsonResponses } from '../rig/sockets.ts';
import { stall } from '../rig/turn-clock.ts';
import { until } from '../../../harness/patience.ts';
import { StallDetector } from '../../../src/platform/stall-detector.ts';

const REQUEST_TIMEOUT_MS = 1_000;
const LONG_MS = REQUEST_TIMEOUT_MS + 200;
const SHORT_MS = 100;
const TOKEN = '00112233-4455-4677-8899-aabbccddeeff';
const REJECTED = { status: 503, code: MAYBE_STALE.code, retryable: true, detail: MAYBE_STALE.detail };

// A stall blocks the front and its clients, which share this thread. The kernel keeps the data that was sent.
describe('requests from before the end of a stall', () => {
  let rig: Rig;
  let json: Client;
  let binary: Client;
  let http: Socket;

  beforeEach(async () => {
    rig = await startRig({ requestTimeoutMs: REQUEST_TIMEOUT_MS });
    json = await Client.open(rig.url, 'holdfast.v1.json');
    binary = await Client.open(rig.url, 'holdfast.v1.bin');
    http = connect(rig.port, '127.0.0.1');
    await once(http, 'connect');
  });

  afterEach(() => {
    for (const { ws } of [json, binary]) ws.terminate();
    http.destroy();
    expect(rig.logged).toEqual([]);
    rig.stop();
  });

  const post = (name: string): void => {
    const body = '{}';
    const head = `POST /v1/locks/${name} HTTP/1.1\r\nHost: x\r\nContent-Type: application/json`;
    http.write(`${head}\r\nContent-Length: ${body.length}\r\n\r\n${body}`);
  };
  const respond = async (): Promise<string> => String((await once(http, 'data'))[0]);

  test('are rejected without effect, and later requests are served', async () => {
    json.ws.send(
      '[{"id":1,"op":"acquire","name":"a"},{"id":2,"op":"renew","name":"a","lockToken":"' + TOKEN + '"}]',
    );
    binary.ws.send(frameOf({ id: 3, name: 'b' }, { kind: Kind.get, id: 4, name: 'b' }));
    post('c');
    stall(LONG_MS);
    expect(await jsonResponses(json, 2)).toMatchObject([
      { id: 1, ...REJECTED },
      { id: 2, ...REJECTED },
    ]);
    expect(await binaryResponses(binary, 2)).toMatchObject(
      [3, 4].map((id) => ({
        id,
        status: 503,
        code: CODES[MAYBE_STALE.code].wire,
        detail: MAYBE_STALE.detail,
      })),
    );
    const rejected = await respond();
    expect(rejected).toMatch(/^HTTP\/1\.1 503 /);
    expect(rejected).toContain(MAYBE_STALE.detail);
    expect(rig.worker.ops).toBe(0);

    json.ws.send('{"id":5,"op":"acquire","name":"a"}');
    binary.ws.send(frameOf({ id: 6, name: 'b' }));
    expect(await jsonResponses(json, 1)).toMatchObject([{ id: 5, status: 201 }]);
    expect(await binaryResponses(binary, 1)).toMatchObject([{ id: 6, status: 201 }]);
    await until(async () => {
      post('c');
      expect(await respond()).toMatch(/^HTTP\/1\.1 201 /);
    });
  });

  test('are executed if they release a lock', async () => {
    json.ws.send(`{"id":1,"op":"acquire","name":"a","lockToken":"${TOKEN}"}`);
    expect(await jsonResponses(json, 1)).toMatchObject([{ status: 201 }]);
    json.ws.send(`{"id":2,"op":"release","name":"a","lockToken":"${TOKEN}"}`);
    stall(LONG_MS);
    expect((await jsonResponses(json, 1))[0]).toMatchObject({ id: 2, status: 204 });
    expect(rig.worker.held.size).toBe(0);
  });

  test('are served if the stall was short', async () => {
    json.ws.send('{"id":1,"op":"acquire","name":"a"}');
    binary.ws.send(frameOf({ id: 2, name: 'b' }));
    post('c');
    stall(SHORT_MS);
    expect(await jsonResponses(json, 1)).toMatchObject([{ id: 1, status: 201 }]);
    expect(await binaryResponses(binary, 1)).toMatchObject([{ id: 2, status: 201 }]);
    expect(await respond()).toMatch(/^HTTP\/1\.1 201 /);
  });
});

describe('a socket after a stall', () => {
  const payload = (text: string): ArrayBuffer => new Uint8Array(Buffer.from(text)).buffer;

  test('may deliver stale requests until its client responds to the ping sent after the stall', () => {
    const detector = new StallDetector();
    const stalls = new StaleRequests(detector, 8_000);
    detector.tick(0);
    const freshness = new Freshness(stalls);
    expect(freshness.mayBeStale(LIMITS.peerSilenceMs)).toBe(false);
    expect(freshness.mayBeStale(3_000)).toBe(true);
    freshness.pong(payload(''));
    expect(freshness.mayBeStale(3_001)).toBe(true);
    freshness.pong(payload(stalls.pingText));
    expect(freshness.mayBeStale(3_002)).toBe(false);
    // A socket that was opened after the stall has no old requests.
    expect(new Freshness(stalls).mayBeStale(3_002)).toBe(false);
    const late = stalls.pingText;
    expect(freshness.mayBeStale(6_000)).toBe(true);
    freshness.pong(payload(late));
    expect(freshness.mayBeStale(6_001)).toBe(true);
  });

  test('is trusted again after the request timeout if its client ignores pings', () => {
    const detector = new StallDetector();
    const stalls = new StaleRequests(detector, 4_000);
    detector.tick(0);
    const freshness = new Freshness(stalls);
    for (let now = 10_000; now <= 14_000; now += 100) {
      stalls.recordTurn(now);
      detector.tick(now);
      expect(freshness.mayBeStale(now)).toBe(true);
    }
    expect(freshness.mayBeStale(14_001)).toBe(false);
  });
});
