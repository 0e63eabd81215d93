/** Releases that return before they are committed, and what the client owes the service afterwards. */
import { describe, expect, test } from 'vitest';
import type { HoldfastOptions } from '../../src/client/index.ts';
import { EARLY_RELEASES_MAX, IDLE_MS, TIMEOUT_MS } from '../../src/client/limits.ts';
import { settled } from './model-world.ts';
import { Stage } from './stage.ts';

const TTL_MS = 60_000;
/** Long enough for a request and its response, and shorter than any timeout. */
const MOMENT_MS = 200;

function stageWith(options: Partial<HoldfastOptions> = {}): Stage {
  const stage = new Stage(options);
  stage.server.uncommitted = [];
  return stage;
}

/** The release has returned, and the service still has the claim. */
async function released(options?: Partial<HoldfastOptions>): Promise<Stage> {
  const stage = stageWith(options);
  const lock = await stage.acquire(TTL_MS);
  await settled(stage.world, lock.release());
  expect(stage.service.holderOf('lock')).toBe(lock.lockToken);
  return stage;
}

function stateOf(promise: Promise<unknown>): { isSettled: boolean } {
  const state = { isSettled: false };
  const settle = (): unknown => (state.isSettled = true);
  promise.then(settle, settle);
  return state;
}

describe('a release that has returned', () => {
  test('is not sent again once it is confirmed', async () => {
    const stage = await released();
    stage.server.commitEarlyReleases();
    await stage.pass(MOMENT_MS);
    const { requests } = stage.server;
    stage.server.breakConnections();
    await stage.pass(5_000);
    expect([stage.server.requests, stage.machine.wouldExit]).toEqual([requests, true]);
  });

  test('is retried after its commit has failed', async () => {
    const stage = await released();
    stage.server.loseEarlyReleases('outcome_unknown');
    await stage.pass(2_000);
    expect(stage.service.holderOf('lock')).toBeUndefined();
    expect(stage.machine.warnings).toEqual([]);
  });

  test('is retried beyond its timeout, and keeps the process alive only until then', async () => {
    const stage = await released();
    stage.server.kill();
    for (let passedMs = 0; passedMs < TIMEOUT_MS - 1_000; passedMs += 100) {
      await stage.pass(100);
      expect(stage.machine.wouldExit).toBe(false);
    }
    let couldExit = false;
    for (let passedMs = 0; passedMs < TIMEOUT_MS; passedMs += 100) {
      await stage.pass(100);
      couldExit ||= stage.machine.wouldExit;
    }
    expect(couldExit).toBe(true);
    stage.server.isUp = true;
    await stage.pass(10_000);
    expect(stage.service.holderOf('lock')).toBeUndefined();
  });

  test('warns once, before the process may exit', async () => {
    const stage = await released();
    while (!stage.machine.wouldExit) await stage.pass(100);
    const warnings = [expect.stringMatching(/"lock".*not confirmed/)];
    expect(stage.machine.warnings).toEqual(warnings);
    stage.server.kill();
    await stage.pass(3 * TIMEOUT_MS);
    expect(stage.machine.warnings).toEqual(warnings);
  });

  test.each([IDLE_MS / 2, 2 * IDLE_MS])(
    'does not warn only because of a freeze of %i ms',
    async (frozenMs) => {
      const stage = await released();
      stage.machine.sleep(frozenMs);
      await stage.pass(frozenMs + MOMENT_MS);
      stage.server.commitEarlyReleases();
      await stage.pass(TIMEOUT_MS);
      expect(stage.machine.warnings).toEqual([]);
    },
  );

  test('warns if it is rejected for good', async () => {
    const stage = await released();
    stage.server.loseEarlyReleases('forbidden');
    await stage.pass(MOMENT_MS);
    expect(stage.machine.warnings).toEqual([expect.stringMatching(/"lock".*not confirmed.*forbidden/)]);
  });

  test.each(['timer', 'call'])(
    'does not keep a thawed process on its old socket, whose %s runs first',
    async (first) => {
      const stage = await released();
      const { machine, world } = stage;
      const [line] = machine.lines;
      machine.cut(1);
      machine.sleep(2 * IDLE_MS);
      if (first === 'timer') await stage.pass(2 * IDLE_MS + MOMENT_MS);
      else world.now += 2 * IDLE_MS;
      const acquiring = stage.holdfast.acquire('lock');
      expect(machine.lines.has(line)).toBe(false);
      const { lockToken } = await settled(world, acquiring);
      expect(stage.service.holderOf('lock')).toBe(lockToken);
    },
  );
});

describe('close', () => {
  test('waits for a release through a failover', async () => {
    const stage = await released();
    stage.server.kill();
    const closing = stage.holdfast.close();
    await stage.pass(3_000);
    stage.server.isUp = true;
    await settled(stage.world, closing);
    expect(stage.service.holderOf('lock')).toBeUndefined();
  });

  test("gives up at the release's timeout, with a warning", async () => {
    const stage = await released();
    stage.server.kill();
    await settled(stage.world, stage.holdfast.close(), TIMEOUT_MS + 1_000);
    expect(stage.machine.warnings).toEqual([expect.stringContaining('not confirmed')]);
  });
});

describe('its own released claim', () => {
  test.each([0, 50])('does not reject an acquire with waitMs %i that overtakes the retry', async (waitMs) => {
    const stage = await released();
    const acquiring = stage.holdfast.acquire('lock', { waitMs });
    const state = stateOf(acquiring);
    await stage.pass(1_000);
    expect(state.isSettled).toBe(false);
    stage.server.loseEarlyReleases('outcome_unknown');
    const { lockToken } = await settled(stage.world, acquiring);
    expect(stage.service.holderOf('lock')).toBe(lockToken);
  });

  test("does not reject an acquire whose response is overtaken by the retry's", async () => {
    const stage = await released();
    stage.service.delayMs = 1_200;
    const acquiring = stage.holdfast.acquire('lock');
    await stage.pass(MOMENT_MS);
    stage.service.delayMs = 0;
    stage.server.loseEarlyReleases('outcome_unknown');
    const { lockToken } = await settled(stage.world, acquiring);
    expect(stage.service.holderOf('lock')).toBe(lockToken);
  });

  test('is not shown by a read', async () => {
    const stage = await released();
    const reading = stage.holdfast.get('lock');
    await stage.pass(1_000);
    stage.server.loseEarlyReleases('outcome_unknown');
    expect((await settled(stage.world, reading)).held).toBe(false);
  });

  test('makes an acquire time out if the release stays open', async () => {
    const stage = await released();
    const error = await stage.errorOf(stage.holdfast.acquire('lock'));
    expect(error).toMatchObject({ code: 'unavailable', message: expect.stringContaining('not confirmed') });
  });

  test('does not delay the rejection of another lock', async () => {
    const stage = await released();
    await stage.acquire(TTL_MS, 'other');
    expect((await stage.errorOf(stage.holdfast.acquire('other'))).code).toBe('lock_held');
  });
});

describe('a release waits for its commit', () => {
  async function expectCommitted(stage: Stage, releasing: Promise<unknown>): Promise<void> {
    await settled(stage.world, releasing);
    expect(stage.server.uncommitted ?? []).toEqual([]);
    expect(stage.service.holderOf('lock')).toBeUndefined();
  }

  test('if the option is off', async () => {
    const stage = stageWith({ earlyRelease: false });
    await expectCommitted(stage, (await stage.acquire(TTL_MS)).release());
  });

  test('if the server does not offer it', async () => {
    const stage = new Stage({});
    await expectCommitted(stage, (await stage.acquire(TTL_MS)).release());
  });

  test('if it is by token', async () => {
    const stage = stageWith();
    const { lockToken } = (await stage.acquire(TTL_MS)).detach();
    await expectCommitted(stage, stage.holdfast.release('lock', lockToken));
  });

  test('if the client is closing', async () => {
    const stage = stageWith();
    await stage.acquire(TTL_MS);
    await expectCommitted(stage, stage.holdfast.close({ releaseLocks: true }));
  });

  test('if too many are open', async () => {
    const stage = stageWith();
    const names = Array.from({ length: EARLY_RELEASES_MAX + 1 }, (_, i) => `lock-${i}`);
    const locks = await settled(stage.world, Promise.all(names.map((name) => stage.holdfast.acquire(name))));
    await settled(stage.world, Promise.all(locks.map((lock) => lock.release())));
    expect(stage.server.uncommitted).toHaveLength(EARLY_RELEASES_MAX);
    stage.server.commitEarlyReleases();
    await settled(stage.world, (await stage.acquire(TTL_MS)).release());
    expect(stage.server.uncommitted).toHaveLength(1);
  });
});
