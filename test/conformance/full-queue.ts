/** Fills a lock's queue in the service, so that further waits stay in their clients. */
import { once } from 'node:events';
import type { WebSocket } from 'ws';
import { until } from '../../harness/patience.ts';
import type { Holdfast } from '../../src/client/index.ts';
import { LIMITS } from '../../src/platform/limits.ts';

const EVENTUALLY = { timeout: 120_000, interval: 50 };

/** `holder` takes the lock, and `socket`, which is still connecting, fills its queue. The result frees both. */
export async function fillQueue(
  holder: Holdfast,
  socket: WebSocket,
  name: string,
): Promise<() => Promise<void>> {
  const queueLength = async (): Promise<number> => (await holder.get(name)).queueLength;
  const [lock] = await Promise.all([holder.acquire(name), once(socket, 'open')]);
  const waits = Array.from({ length: LIMITS.waitersMax }, (_, id) => ({
    id,
    op: 'acquire',
    name,
    waitMs: LIMITS.waitMsMax,
  }));
  let open = waits.length;
  socket.send(JSON.stringify(waits));
  await until(async () => (await queueLength()) === waits.length, EVENTUALLY);
  socket.on('message', (frame) => {
    open -= [JSON.parse(String(frame))].flat().filter(({ status }) => status).length;
  });
  return async () => {
    // The queue's length can't tell when these are gone, because a client's waits take their positions.
    socket.send(JSON.stringify(waits.map(({ id }) => ({ id, op: 'cancel' }))));
    await until(() => open === 0, EVENTUALLY);
    await lock.release();
  };
}
