/** The CPU time per item of one client, with few items and with ten times as many. */
import { setTimeout as pause } from 'node:timers/promises';
import { Holdfast } from '../../../src/client/index.ts';
import { TTL_MS, WAIT } from './libraries.ts';
import { namesOf } from './patterns.ts';

/** A session sends a keep-alive within a third of this time. */
const SESSION_TTL_MS = 12_000;

export const GROWTHS = {
  async 'many-locks'(client, names) {
    const locks = await Promise.all(names.map((name) => client.acquire(name)));
    await Promise.all(locks.map((lock) => lock.release()));
  },
  async 'large-group'(client, names) {
    const group = await client.acquireAll(names, WAIT);
    names.forEach(() => group.assertHeld());
    await group.release();
  },
  async 'large-sessions'(client, names) {
    const sessions = [await client.session(), await client.session()];
    await Promise.all(names.map((name, i) => sessions[i % 2].acquire(name)));
    for (const session of sessions) await session.end();
  },
  async 'many-sessions'(client, names) {
    const sessions = await Promise.all(names.map(() => client.session({ ttlMs: SESSION_TTL_MS })));
    await pause(SESSION_TTL_MS / 3);
    await Promise.all(sessions.map((session) => session.end()));
  },
  async 'many-waits'(client, names) {
    const { signal } = new AbortController();
    const pool = client.semaphore(names[0], 100);
    await Promise.all(names.map(async () => (await pool.acquire({ ...WAIT, signal })).release()));
  },
  async 'many-watchers'(client, names) {
    const watches = names.map(() => client.watch(names[0]));
    await Promise.all(watches.map((watch) => watch.next()));
    await client.using(names[0], {}, () => Promise.all(watches.map((watch) => watch.next())));
    await Promise.all(watches.map((watch) => watch.return()));
  },
} satisfies Record<string, (client: Holdfast, names: string[]) => Promise<void>>;

export type GrowthName = keyof typeof GROWTHS;

export interface GrowthTask {
  readonly name: GrowthName;
  readonly url: string;
  readonly items: number;
}

export interface GrowthRow {
  readonly name: GrowthName;
  /** The smaller size. */
  readonly items: number;
  readonly fewUs: number;
  readonly manyUs: number;
  readonly ratio: number;
}

/** Fails if the work costs the client an unrelated lock. */
export async function measureGrowth({ name, url, items }: GrowthTask): Promise<GrowthRow> {
  const client = new Holdfast({ url, ttlMs: 120_000, timeoutMs: 60_000 });
  const prefix = `${name}-${process.pid}`;
  const bystander = await client.acquire(prefix, { ttlMs: TTL_MS });
  const times: number[] = [];
  // The first run is the warm-up. A smaller one would leave compilation to the second, and flatter the ratio.
  for (const count of [10 * items, items, 10 * items]) {
    const names = namesOf(`${prefix}/${times.length}`, count);
    const before = process.cpuUsage();
    await GROWTHS[name](client, names);
    const { user, system } = process.cpuUsage(before);
    times.push((user + system) / count);
  }
  await bystander.release();
  await client.close();
  const [, fewUs, manyUs] = times;
  return { name, items, fewUs, manyUs, ratio: manyUs / fewUs };
}
