/** Each client at the documented limits, one at a time. A lock of 10 s in the same client must survive. */
import { describe, expect } from 'vitest';
import type { Held } from './driver.ts';
import {
  inEachLanguage,
  namesBelow,
  open,
  type Scene,
  untilFree,
  untilQueued,
  useServer,
  WAIT,
} from './stage.ts';

/** Some drivers need a thread for each open command. */
const OPEN_COMMANDS = 100;

function atLimit(title: string, play: (scene: Scene) => Promise<void>): void {
  describe(title, () =>
    inEachLanguage(async (scene) => {
      const bystander = await scene.client.acquire(`${scene.name}-bystander`, { ttlMs: 10_000 });
      await play(scene);
      expect(await bystander.remainingMs()).toBeGreaterThan(0);
      await bystander.release();
    }),
  );
}

async function repeat<T>(count: number, command: (index: number) => Promise<T>): Promise<T[]> {
  const results: T[] = [];
  let next = 0;
  const work = async (): Promise<void> => {
    for (let i = next++; i < count; i = next++) results[i] = await command(i);
  };
  await Promise.all(Array.from({ length: OPEN_COMMANDS }, work));
  return results;
}

atLimit('100,000 locks in a session', async ({ client, name }) => {
  const names = namesBelow(name, 100_000);
  const session = await client.session(60_000);
  const group = await session.acquireAll(names);
  expect(Math.min(...(await repeat(1_000, () => group.remainingMs())))).toBeGreaterThan(0);
  await session.release();
  expect(await group.lost()).toBe('session_ended');
  await untilFree(names.at(-1)!);
});

for (const [title, options, code, waiters] of [
  ['10,000 permits, and 1,000 waiters with 250 more behind them', { limit: 10_000 }, 'lock_held', 1_250],
  ['10,000 shared holders, and a writer', { shared: true }, 'quota_exceeded', 1],
] as const) {
  atLimit(title, async ({ client, name }) => {
    const holders = await repeat(10_000, () => client.acquire(name, options));
    await expect(client.acquire(name, options)).rejects.toMatchObject({ code });
    const wait = (): Promise<Held> => client.acquire(name, { ...options, ...WAIT, shared: false });
    const turns = Promise.all(Array.from({ length: waiters }, async () => (await wait()).release()));
    await Promise.race([turns, untilQueued(name, Math.min(waiters, 1_000))]);
    await Promise.all([repeat(holders.length, (i) => holders[i].release()), turns]);
  });
}

for (const [title, count, locks] of [
  ['16,384 watches on a socket', 16_384, 16_384],
  ['10,000 watchers of one lock', 10_000, 1],
] as const) {
  atLimit(title, async ({ client, witness, name }) => {
    const names = namesBelow(name, locks);
    const watches = await repeat(count, async (i) => {
      const readUntil = await client.watch(names[i % locks]);
      await readUntil(() => true);
      return readUntil;
    });
    const group = await witness.acquireAll(names);
    await repeat(count, (i) => watches[i](({ holders }) => holders.length === 1));
    await group.release();
  });
}

describe('under a rate limit, a group may take longer than the timeout of a call', () => {
  const server = useServer(async () => ({ args: ['--rate-limit', '50'] }));
  inEachLanguage(async (scene) => {
    const client = await open(scene, { urls: [server().url], timeoutMs: 4_000 });
    for (const options of [{}, WAIT])
      await (await client.acquireAll(namesBelow(scene.name, 300), options)).release();
  });
});
