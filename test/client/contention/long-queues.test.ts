/** More waits than the service queues for one lock, on a virtual clock. */
import { describe, expect, test } from 'vitest';
import { Holdfast, type HoldfastOptions, type Lock } from '../../../src/client/index.ts';
import { WAITERS_MAX } from '../../../src/client/limits.ts';
import * as Op from '../../../src/client/protocol/ops.ts';
import { PLAIN_PARAMS } from '../../../src/client/transport/call.ts';
import { settled } from '../model-world.ts';
import { TRANSPORTS } from '../simulation/program.ts';
import { Stage } from '../stage.ts';

/** Fills the queue with other processes' waits, and adds a wait of the client that does not fit. */
async function fullQueue(options: Partial<HoldfastOptions>) {
  const stage = new Stage(options);
  const holder = new Holdfast({ url: 'http://a' }, stage.machine.host());
  const lock: Lock = await settled(stage.world, holder.acquire('lock'));
  const request = { op: Op.acquire, name: 'lock', ttlMs: 0, waitMs: 300_000, params: PLAIN_PARAMS };
  const others = Array.from({ length: WAITERS_MAX }, (_, i) =>
    stage.service.handle({ ...request, token: `${i}` }, () => {})!,
  );
  const served: number[] = [];
  const wait = (i: number) => stage.holdfast.using('lock', { waitMs: Infinity }, () => served.push(i));
  const first = wait(0);
  await stage.pass(2_000);
  stage.requests.length = 0;
  return { stage, lock, others, served, wait, first };
}

describe.each(Object.entries(TRANSPORTS))('over %s', (kind, transport) => {
  test('only the oldest wait is retried, also after a reconnect, and it gets the next position', async () => {
    const { stage, lock, others, served, wait } = await fullQueue({ transport });
    const waits = Array.from({ length: 49 }, (_, i) => wait(i + 1));
    stage.machine.reset();
    await stage.pass(3_000);
    expect(stage.requests.filter(({ op }) => op === Op.acquire).length).toBeLessThan(30);
    others.pop()!();
    waits.push(wait(50));
    await stage.pass(2_000);
    for (const withdraw of others) withdraw();
    await settled(stage.world, Promise.all([lock.release(), ...waits]));
    // The HTTP requests of one round may overtake each other.
    const order = kind === 'http' ? [served[0], ...served.slice(1).sort((a, b) => a - b)] : served;
    expect(order).toEqual(Array.from({ length: 51 }, (_, i) => i));
  });

  test('a wait in the client ends with its time, its signal, its session and its client', async () => {
    const { stage, first } = await fullQueue({ transport });
    const { holdfast, world } = stage;
    const session = await settled(world, holdfast.session());
    const aborter = new AbortController();
    const results = Promise.allSettled([
      holdfast.acquire('lock', { waitMs: 500 }),
      holdfast.acquire('lock', { waitMs: Infinity, signal: aborter.signal }),
      session.acquire('lock', { waitMs: Infinity }),
    ]);
    aborter.abort({ code: 'stop' });
    void session.end();
    const codes = ['queue_full', 'stop', 'session_ended'];
    expect(await settled(world, results, 700)).toMatchObject(codes.map((code) => ({ reason: { code } })));
    void holdfast.close();
    expect(await stage.errorOf(first)).toMatchObject({ code: 'closed' });
  });
});
