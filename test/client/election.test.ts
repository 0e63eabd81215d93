/** The signal `ended` of a leadership, on a virtual clock. */
import { expect, test } from 'vitest';
import type { Leadership } from '../../src/client/index.ts';
import { settled } from './model-world.ts';
import { Stage } from './stage.ts';

/** Starts a campaign, and records each abort of its first leadership's `ended`. */
async function lead() {
  const stage = new Stage({ ttlMs: 10_000 });
  const stop = new AbortController();
  const campaign = stage.holdfast.elect('lock', { signal: stop.signal })[Symbol.asyncIterator]();
  const leadership: Leadership = (await settled(stage.world, campaign.next())).value;
  const reasons: unknown[] = [];
  const { ended } = leadership;
  ended.addEventListener('abort', () => reasons.push(ended.reason));
  return { stage, stop, campaign, leadership, reasons };
}

test('the end of the loop aborts it before the release is sent, and is no loss', async () => {
  const { stage, campaign, leadership, reasons } = await lead();
  let holderAtAbort: string | undefined;
  leadership.ended.addEventListener('abort', () => (holderAtAbort = stage.service.holderOf('lock')));
  const { value: next } = await settled(stage.world, campaign.next());
  expect(reasons).toMatchObject([{ reason: 'released' }]);
  expect(holderAtAbort).toBe(leadership.lockToken);
  expect([leadership.signal.aborted, next.ended.aborted]).toEqual([false, false]);
});

test('a loss aborts it', async () => {
  const { stage, leadership, reasons } = await lead();
  stage.server.kill();
  await stage.pass(10_000);
  expect(reasons).toEqual([leadership.signal.reason]);
});

test('it reads the clock after a pause of the process', async () => {
  const { stage, leadership } = await lead();
  stage.machine.block(20_000);
  await stage.pass(15_000);
  expect(leadership.ended.aborted).toBe(true);
});

test('a cancelled campaign aborts it, and keeps the lock until the body has ended', async () => {
  const { stage, stop, campaign, leadership, reasons } = await lead();
  stop.abort();
  expect(reasons).toEqual([stop.signal.reason]);
  await stage.pass(60_000);
  expect([leadership.signal.aborted, stage.service.holderOf('lock')]).toEqual([false, leadership.lockToken]);
  expect(await stage.errorOf(campaign.next())).toBe(stop.signal.reason);
  expect(stage.service.holderOf('lock')).toBeUndefined();
});

test.each(['release', 'detach'] as const)(
  'a single leadership ends at %s, not with its wait',
  async (end) => {
    const stage = new Stage({});
    const wait = new AbortController();
    const leadership = await settled(stage.world, stage.holdfast.elect('lock', { signal: wait.signal }));
    wait.abort();
    let aborts = 0;
    leadership.ended.addEventListener('abort', () => aborts++);
    void leadership[end]();
    expect(aborts).toBe(1);
  },
);
