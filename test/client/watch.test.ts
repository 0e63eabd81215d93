/** How a program learns that its watch is stale, on a virtual clock. */
import { describe, expect, test } from 'vitest';
import {
  type HoldfastError,
  type LockState,
  UnavailableError,
  type WatchOptions,
} from '../../src/client/index.ts';
import * as Op from '../../src/client/protocol/ops.ts';
import { settled } from './model-world.ts';
import { TRANSPORTS } from './simulation/program.ts';
import { Stage } from './stage.ts';

function follow(stage: Stage, options?: WatchOptions) {
  const seen: { states: LockState[]; error?: HoldfastError } = { states: [] };
  void (async () => {
    for await (const state of stage.holdfast.watch('lock', options)) seen.states.push(state);
  })().catch((error: HoldfastError) => (seen.error = error));
  return seen;
}

const FAULTS: Record<string, (stage: Stage) => void> = {
  'is gone': ({ server }) => server.kill(),
  'rejects it after a reconnect': ({ server }) =>
    Object.assign(server, { fault: 'overloaded' }).breakConnections(),
  'holds it after a reconnect': ({ server }) => Object.assign(server, { fault: 'holds' }).breakConnections(),
};

describe.each(Object.entries(TRANSPORTS))('over %s', (_, transport) => {
  test.each(Object.keys(FAULTS))('if the server %s, only a watch with a timeout ends', async (fault) => {
    const stage = new Stage({ transport });
    const [patient, strict] = [follow(stage), follow(stage, { timeoutMs: 6_000 })];
    await stage.pass(20_000);
    FAULTS[fault](stage);
    await stage.pass(5_500);
    expect([strict.error, stage.machine.warnings]).toEqual([undefined, []]);
    await stage.pass(3_000);
    expect(strict.error).toBeInstanceOf(UnavailableError);
    await stage.pass(6_000);
    expect(stage.machine.warnings).toEqual([expect.stringContaining('keeps trying')]);
    Object.assign(stage.server, { isUp: true, fault: undefined });
    await stage.pass(30_000);
    await stage.acquire(30_000);
    await stage.pass(2_000);
    expect([patient.error, patient.states.at(-1)!.revision]).toEqual([undefined, 1]);
  });

  test('a wait that is rejected for long causes one warning, and a queued one none', async () => {
    const stage = new Stage({ transport });
    await stage.acquire(3_600_000);
    stage.service.rejection = 'overloaded';
    stage.wait();
    await stage.pass(1_000);
    stage.service.rejection = undefined;
    await stage.pass(30_000);
    expect(stage.machine.warnings).toEqual([]);
    stage.service.rejection = 'overloaded';
    stage.wait();
    stage.wait();
    await stage.pass(60_000);
    expect(stage.machine.warnings).toEqual([expect.stringMatching(/wait for "lock".*overloaded/)]);
  });

  test('the reads of a watch with a timeout repeat no state, and end with the watch', async () => {
    const stage = new Stage({ transport });
    const aborter = new AbortController();
    const seen = follow(stage, { timeoutMs: 3_000, signal: aborter.signal });
    await stage.pass(30_000);
    expect(seen).toEqual({ states: [expect.anything()] });
    aborter.abort();
    await stage.pass(3_000);
    expect(stage.machine.wouldExit).toBe(true);
    const closed = follow(stage, { timeoutMs: 3_000 });
    await stage.pass(2_000);
    await settled(stage.world, stage.holdfast.close());
    expect([closed.error?.code, stage.machine.openHandles]).toEqual(['closed', 0]);
  });
});

test('a watch with a timeout ends if its server stays connected, but loses the owner', async () => {
  const stage = new Stage({});
  const seen = follow(stage, { timeoutMs: 6_000 });
  await stage.pass(1_000);
  stage.server.fault = 'shard_unavailable';
  await stage.pass(8_000);
  expect(seen.error).toMatchObject({
    code: 'unavailable',
    message: expect.stringContaining('shard_unavailable'),
  });
});

test('a watch with a timeout reports changes from its reads while it is rejected', async () => {
  const stage = new Stage({});
  const { service } = stage;
  service.onRequest = ({ op }) => (service.rejection = op === Op.watch ? 'overloaded' : undefined);
  const seen = follow(stage, { timeoutMs: 3_000 });
  await stage.acquire(30_000);
  await stage.pass(3_000);
  stage.wait();
  await stage.pass(3_000);
  expect([seen.error, seen.states.map(({ queueLength }) => queueLength)]).toEqual([undefined, [0, 1]]);
});
