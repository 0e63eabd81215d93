/** Uses every transport of the packed client, and must exit without `close()`. */
import { setTimeout as pause } from 'node:timers/promises';
import { Holdfast, LockHeldError } from 'holdfast-client';
import { http } from 'holdfast-client/http';
import Redlock from 'holdfast-client/redlock';
import { FakeService } from 'holdfast-client/testing';

const [url, name] = process.argv.slice(2);
const service = new FakeService();
const clients = [new Holdfast({ url }), new Holdfast({ url, transport: http }), service.client()];

const results = await Promise.all(
  clients.map(async (holdfast, i) => {
    const lock = `${name}/${i}`;
    await holdfast.get(lock);
    // Long enough for an idle socket to be closed, where that is needed.
    await pause(1_500);
    const options = { reentrant: true, keepMs: 600_000 };
    await holdfast.using(lock, options, () => pause(1).then(() => holdfast.using(lock, options, () => {})));
    (await holdfast.acquire(`${lock}/detached`)).detach();
    return holdfast.acquire(lock).catch((error) => error instanceof LockHeldError);
  }),
);
await (await new Redlock(clients[0]).acquire([`${name}/redlock`], 30_000)).release();

// The fake keeps the process alive for a result that needs time, but not for a lock that stays held.
const short = await service.client().acquire('short', { ttlMs: 2_000, maxHoldMs: 0 });
await new Promise((resolve) => short.signal.addEventListener('abort', resolve));
await service.client().acquire('short', { waitMs: 60_000 });
console.log(results.join(' '));
