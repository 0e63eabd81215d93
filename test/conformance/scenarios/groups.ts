/** Several locks or none, when callers compete. */
import { describe, expect } from 'vitest';
import { until } from '../../../harness/patience.ts';
import type { Client, Held, Session } from '../driver.ts';
import {
  EVENTUALLY,
  namesBelow,
  scenario,
  type Scene,
  tapped,
  untilFree,
  untilQueued,
  WAIT,
} from '../stage.ts';
import type { Tap } from '../tap.ts';

async function expectOneWinner(groups: readonly Promise<Held>[]): Promise<void> {
  const outcomes = await Promise.allSettled(groups);
  const ends = outcomes.map((outcome) =>
    outcome.status === 'fulfilled' ? 'won' : String(outcome.reason.code),
  );
  expect(ends.sort()).toEqual(['lock_held', 'won']);
  await (await Promise.any(groups)).release();
}

/** Opens another client. `locker` is that client, or a session of it. */
type OpenCaller = () => Promise<{ tap: Tap; client: Client; locker: Client | Session }>;

const PLAYS: Record<string, (scene: Scene, caller: OpenCaller) => Promise<void>> = {
  'free locks take two round trips': async (scene, caller) => {
    const { tap, locker } = await caller();
    for (const options of [{}, WAIT]) {
      const names = namesBelow(scene.name, 50);
      const deliver = tap.delayAcquires(({ name }) => name !== names[0]);
      tap.requests.length = 0;
      const acquiring = locker.acquireAll(names.toReversed(), options);
      await until(() => expect(tap.acquired('name').size).toBe(names.length));
      deliver();
      await (await acquiring).release();
    }
  },

  'one of two identical groups wins': async (scene, caller) => {
    const [one, other] = [await caller(), await caller()];
    const names = namesBelow(scene.name, 5);
    // If both asked for all locks at once, each would get some.
    const deliveries = [one, other].map(({ tap }, i) =>
      tap.delayAcquires(({ name }) => name === names[i + 1]),
    );
    const groups = [one.locker.acquireAll(names), other.locker.acquireAll(names.toReversed())];
    await until(() => [one, other].every(({ tap }) => tap.acquired('name').size > 0), EVENTUALLY);
    for (const deliver of deliveries) deliver();
    await expectOneWinner(groups);
  },

  'one of two groups wins after each has got a lock of the other': async (scene, caller) => {
    const [one, other] = [await caller(), await caller()];
    const [a, b, c, d] = namesBelow(scene.name, 4);
    const holders = (...names: string[]) =>
      Promise.all(names.map(async (name) => (await one.client.get(name)).holders.length));
    const deliveries = [
      one.tap.delayAcquires(({ name }) => name === d),
      other.tap.delayAcquires(({ name }) => name === c),
    ];
    const groups = [one.locker.acquireAll([a, c, d]), other.locker.acquireAll([b, c, d])];
    await until(async () => expect(await holders(c, d)).toEqual([1, 1]));
    for (const deliver of deliveries) deliver();
    await expectOneWinner(groups);
    expect(await holders(a, b, c, d)).toEqual([0, 0, 0, 0]);
  },

  'a waiting group keeps its turn, and lets a caller that waits in sorted order finish': async (
    scene,
    caller,
  ) => {
    const { client, locker } = await caller();
    const names = namesBelow(scene.name, 5);
    const untilWaiting = (name: string, count: number) =>
      until(async () => (await client.get(name)).queueLength === count, EVENTUALLY);
    const first = await client.acquire(names[1]);
    const acquiring = locker.acquireAll(names, WAIT);
    await untilWaiting(names[1], 1);
    const second = await client.acquire(names[3], WAIT);
    const later = names.slice(0, 2).map((name) => client.acquire(name, WAIT));
    await untilWaiting(names[0], 1);
    await untilWaiting(names[1], 2);
    await first.release();
    await untilWaiting(names[3], 1);
    await second.release();
    const group = await acquiring;
    await group.release();
    for (const [i, lock] of later.entries())
      expect((await lock).fencingToken).toBeGreaterThan(group.fencingTokens[i]);
  },
};

function groupScenarios(where: string, isInSession: boolean): void {
  async function caller(scene: Scene): ReturnType<OpenCaller> {
    const { tap, client } = await tapped(scene);
    return { tap, client, locker: isInSession ? await client.session() : client };
  }
  for (const [title, play] of Object.entries(PLAYS))
    scenario(`${where}, ${title}`, (scene) => play(scene, () => caller(scene)));
}

describe('groups', () => {
  groupScenarios('with TTLs', false);
  groupScenarios('in sessions', true);

  scenario('a group that fails leaves nothing held', async ({ client, witness, name }) => {
    const names = namesBelow(name, 5);
    await witness.acquire(names[2], { owner: 'other' });
    for (const [options, error] of [
      [{}, { code: 'lock_held', owner: 'other' }],
      [{ waitMs: 200 }, { code: 'wait_timeout', owner: 'other' }],
      [{ limit: 2 }, { code: 'mode_conflict' }],
    ] as const) {
      await expect(client.acquireAll(names, options)).rejects.toMatchObject(error);
      for (const one of names.toSpliced(2, 1)) expect((await witness.get(one)).held).toBe(false);
    }
    const waiting = client.acquireAll(names, WAIT);
    await untilQueued(names[2], 1);
    await client.close();
    await expect(waiting).rejects.toMatchObject({ code: 'closed' });
    for (const one of names.toSpliced(2, 1)) await untilFree(one);
  });
});
