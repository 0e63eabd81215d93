/** The waits of a socket whose client has stopped responding. */
import * as fc from 'fast-check';
import { afterEach, describe, expect, test } from 'vitest';
import { QueuedWaits, SilentWaiters } from '../../../src/api/transports/sockets/silent-waiters.ts';
import { LIMITS } from '../../../src/platform/limits.ts';
import { OpResponse, ResponseBytes, Section, writeResponse } from '../../../src/protocol/binary/response.ts';
import { until } from '../../../harness/patience.ts';
import { setLimits } from '../../worker/rig.ts';
import { call, TOKEN, withToken } from '../rig/calls.ts';
import { start, stopProcesses } from '../rig/processes.ts';
import type { Rig } from '../rig/rig.ts';
import { binaryResponses, type Client, frameOf, jsonResponses, message, open } from '../rig/sockets.ts';
import { StallDetector } from '../../../src/platform/stall-detector.ts';

const IDS = [1, 2, 3];

afterEach(stopProcesses);

describe.each(['json', 'bin'])('%s waits at another process', (format) => {
  const responses = format === 'json' ? jsonResponses : binaryResponses;

  async function queue(ttlMs: number): Promise<{ front: Rig; owner: Rig; client: Client }> {
    const [front, owner] = await start(2);
    await call(owner, 'POST', '/v1/locks/a', { lockToken: TOKEN, ttlMs: 600_000 });
    const client = await open(front, `holdfast.v1.${format}`);
    for (const id of IDS) {
      const wait = { id, name: 'a', ttlMs, waitMs: 100_000 };
      client.ws.send(format === 'json' ? JSON.stringify({ op: 'acquire', ...wait }) : frameOf(wait));
    }
    await responses(client, IDS.length);
    return { front, owner, client };
  }

  test.each([0, 2])('are passed over, and keep their positions through %i takeovers', async (takeovers) => {
    setLimits({ waiterPingMs: 100, waiterSilenceMs: 400 });
    const { front, owner, client } = await queue(30_000);
    let pings = 0;
    client.ws.on('ping', () => pings++);
    await until(() => pings > 6);
    expect(owner.worker.passedOver).toBe(0);

    client.ws.pause();
    await until(() => owner.worker.passedOver === IDS.length);
    expect(front.told).toContainEqual(expect.objectContaining({ waits: IDS.length }));
    await call(owner, 'DELETE', '/v1/locks/a', undefined, withToken);
    for (let i = 0; i < takeovers; i++) {
      await owner.worker.restart();
      await until(() => owner.worker.passedOver === IDS.length);
    }
    const passing = await call(owner, 'POST', '/v1/locks/a', {});
    expect(passing.status).toBe(201);
    const later = await open(owner, 'holdfast.v1.json');
    later.ws.send('{"id":1,"op":"acquire","name":"a","waitMs":100000}');
    expect(await message(later)).toMatchObject({ position: IDS.length + 1 });

    client.ws.resume();
    await responses(client, IDS.length);
    await call(owner, 'DELETE', '/v1/locks/a', undefined, {
      'holdfast-lock-token': passing.body.lockToken as string,
    });
    expect(await responses(client, 1)).toMatchObject([{ id: IDS[0], status: 201 }]);
  });

  test('get one claim at most, which is not ended early', async () => {
    setLimits({ waiterSilenceMs: 600_000 });
    const { owner, client } = await queue(LIMITS.ttlMsMin);
    const next = call(owner, 'POST', '/v1/locks/a', { waitMs: 100_000 });
    await until(() => owner.worker.attached > IDS.length);
    client.ws.pause();
    await call(owner, 'DELETE', '/v1/locks/a', undefined, withToken);
    expect((await next).body.waitedMs).toBeGreaterThanOrEqual(LIMITS.ttlMsMin);
    client.ws.resume();
    expect((await responses(client, IDS.length)).filter(({ status }) => status === 201)).toHaveLength(1);
    expect(owner.worker.waiters).toHaveLength(IDS.length - 1);
  });
});

test('a client that responds within a sweep is not passed over after any grants and stalls', async () => {
  const step = fc.record({ stallMs: fc.nat(20_000), claimMs: fc.option(fc.nat(5_000)) });
  const property = fc.property(fc.array(step, { maxLength: 80, size: 'max' }), (steps) => {
    const all = new SilentWaiters({ info() {} });
    let pings = 0;
    const socket = new QueuedWaits(all, { ping: () => pings++ }, '');
    const waits = steps.map(() => ({ handle: { setSilent: () => expect.unreachable() } }));
    for (const wait of waits) socket.add(wait);
    const stalls = new StallDetector();
    let now = 0;
    for (const [i, { stallMs, claimMs }] of steps.entries()) {
      const wasPinged = pings > 0;
      pings = 0;
      if (claimMs !== null) socket.decided(waits[i], grantOf(claimMs), 0);
      stalls.tick((now += stallMs));
      all.sweep(stalls.ranMs);
      if (wasPinged) socket.heard();
    }
    for (const wait of waits) socket.delete(wait);
    all.sweep(0);
    expect(all.sockets.size).toBe(0);
  });
  await fc.assert(property);
});

function grantOf(expiresInMs: number): ResponseBytes {
  const out = new ResponseBytes(new ArrayBuffer(64));
  writeResponse(out, Object.assign(new OpResponse(), { status: 201, sections: Section.claim, expiresInMs }));
  return out;
}
