/**
 * Slots move between real etcd shards while the command, a process or an etcd is killed at each
 * step of a move, and while a process is frozen. Whatever happens, `resume` ends with every slot
 * in one shard, and no lock is lost or held twice.
 */
import { afterAll, beforeAll, beforeEach, expect, test } from 'vitest';
import { LIMITS } from '../../../../src/platform/limits.ts';
import { openEtcdStore } from '../../../../src/storage/etcd/store.ts';
import { eachEntry, prefixEnd, type ShardStore, type WatchEvent } from '../../../../src/storage/store.ts';
import { FOLLOWED_PREFIX, MOVED_PREFIX, SLOT_PREFIX } from '../../../../src/storage/slots/records.ts';
import { checkClaims } from '../../../../harness/chaos/checker.ts';
import { Started } from '../../../cli/client/started.ts';
import { shardOn } from '../../../../harness/servers/etcd.ts';
import { pause } from '../../../../harness/servers/holdfast.ts';
import type { MovingShards } from './moving.ts';
import { until } from '../../../../harness/patience.ts';

const SOON = { timeout: 120_000, interval: 50 };

/** The writes of a move, in their order. */
const STEPS: Readonly<Record<string, (event: WatchEvent) => boolean>> = {
  'the old shard lets the slot go': ({ key, value }) =>
    key.startsWith(MOVED_PREFIX) && says(value, '"pending":true'),
  'the new shard has the slot': ({ key, value }) => key.startsWith(SLOT_PREFIX) && says(value, '"epoch":'),
  'the old shard forgets the slot': ({ key, value }) =>
    key.startsWith(MOVED_PREFIX) && says(value, '"pending":false'),
};

function says(value: Uint8Array | undefined, words: string): boolean {
  return value !== undefined && Buffer.from(value).includes(words);
}

/** @param moving uses the shards s0, s2 and s3 */
export const faultsOfMoves = (moving: MovingShards): void => {
  let stores: ShardStore[] = [];
  /** Weight of the last shard: each test moves its slots in or out. */
  let last = 0;

  beforeAll(() => {
    stores = [0, 2, 3].map((i) => openEtcdStore(shardOn(moving.shards[i], `s${i}`)));
  });
  afterAll(() => Promise.all(stores.map((store) => store.close())));

  beforeEach(() => {
    last = 1 - last;
    moving.write(1, undefined, 1, last);
  });

  /** `come` resolves at the next write of this kind in any shard. */
  async function next(is: (event: WatchEvent) => boolean): Promise<{ readonly come: Promise<void> }> {
    const from = await Promise.all(stores.map((store) => store.status()));
    const come = new Promise<void>((resolve, reject) => {
      const watches = stores.map((store, i) => {
        const onEvents = (events: readonly WatchEvent[]): void => {
          if (!events.some(is)) return;
          for (const watch of watches) watch.close();
          resolve();
        };
        return store.watch(FOLLOWED_PREFIX, prefixEnd(FOLLOWED_PREFIX), from[i].revision, onEvents, reject);
      });
    });
    return { come };
  }

  /** Checks that every slot has a record in exactly one shard, and that every lock still has its holder. */
  async function expectWhole(): Promise<void> {
    const ran = await moving.command('resume', '--rate', '2000', '--json');
    expect(ran, ran.stderr).toMatchObject({ code: 0 });
    const slots: string[] = [];
    for (const store of stores) await eachEntry(store, SLOT_PREFIX, {}, ({ key }) => void slots.push(key));
    expect([slots.length, new Set(slots).size]).toEqual([LIMITS.slots, LIMITS.slots]);
    await until(() => moving.checkHeld(), SOON);
    const { contenders } = moving;
    expect([...contenders.wrong, ...checkClaims(contenders.held)]).toEqual([]);
  }

  test.each(Object.keys(STEPS))('a process is killed when %s', async (step) => {
    const [victim] = moving.places;
    const { come } = await next(STEPS[step]);
    const applied = moving.command('apply', '--rate', '400', '--detach');
    await come;
    await victim.kill();
    expect((await applied).code).toBe(0);
    await victim.start();
    await expectWhole();
  });

  test('the command is killed, and an etcd is away for a while', async () => {
    const { come } = await next(STEPS['the new shard has the slot']);
    const started = new Started(moving.places[1].url, [
      'shards',
      'apply',
      '--rate',
      '400',
      '--shards',
      moving.file,
    ]);
    await come;
    started.signal('SIGKILL');
    const [member] = moving.shards[3].members;
    await member.kill();
    await pause(1_000);
    await member.start();
    await expectWhole();
  });

  test('a process that is frozen throughout writes nothing when it resumes, and follows the change', async () => {
    const [sleeper, other] = moving.places;
    sleeper.freeze();
    await until(async () => (await other.slotsOwned()) === LIMITS.slots, SOON);
    const ran = await moving.command('apply', '--rate', '2000', '--json');
    expect(ran, ran.stderr).toMatchObject({ code: 0 });
    const before = sleeper.server.output.length;
    sleeper.wake();
    await until(() => expect(sleeper.server.output.slice(before)).toContain('the shards were changed'), SOON);
    await expectWhole();
  });
};
