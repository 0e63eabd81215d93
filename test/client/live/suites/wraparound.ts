/** A client whose clock and request ids outgrow 31 and 32 bits. */
import { describe, expect, test } from 'vitest';
import { systemHost } from '../../../../src/client/host.ts';
import { http } from '../../../../src/client/http-link.ts';
import { Holdfast } from '../../../../src/client/index.ts';
import { until } from '../../../../harness/patience.ts';
import { EVENTUALLY, useServer } from '../server.ts';

const TTL_MS = 3_000;
const live = useServer();

describe.concurrent.each([2 ** 31, 2 ** 32])('just below %i', (limit) => {
  test.for([{}, { transport: http }])('locks, waits and watches go on (%o)', async (options, context) => {
    const name = context.task.id;
    const system = systemHost();
    const origin = system.now() - (limit - TTL_MS / 2);
    const host = { ...system, now: () => system.now() - origin, lastRequestId: limit - 7 };
    const client = new Holdfast({ url: live.server.url, ttlMs: TTL_MS, ...options }, host);
    context.onTestFinished(() => client.close({ graceMs: 0 }));

    const lock = await client.acquire(name);
    const waits = Array.from({ length: 8 }, () => client.using(name, { waitMs: limit }, () => {}));
    for await (const { queueLength } of client.watch(name)) if (queueLength === waits.length) break;
    await until(() => host.now() > limit + TTL_MS, EVENTUALLY);
    expect(lock.remainingMs()).toBeLessThan(TTL_MS);
    await lock.release();
    await Promise.all(waits);
  });
});
