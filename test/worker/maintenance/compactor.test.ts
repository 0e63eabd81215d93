import { expect, it, vi } from 'vitest';
import { systemClock } from '../../../src/platform/clock.ts';
import { Compactor } from '../../../src/worker/maintenance/compactor.ts';
import { LIMITS } from '../../../src/platform/limits.ts';
import { ShardError } from '../../../src/storage/store.ts';

/** A compactor that has just compacted a store of 100 bytes. */
async function compacted() {
  const status = { bytes: 0, bytesInUse: 100, quotaBytes: 10_000, noSpace: false, version: '', revision: 0 };
  const compact = vi.fn(async (_revision: number): Promise<void | 'waited'> => {});
  const store = { compact, range: vi.fn(), status: async () => ({ ...status, revision: ++status.revision }) };
  let now = 0;
  const lags: number[] = [];
  const compactor = new Compactor(store, { ...systemClock, now: () => now }, (ms) => void lags.push(ms));
  /** The next compaction takes this long, or times out. */
  const takes = (ms: number) =>
    compact.mockImplementationOnce(async () => {
      now += Math.min(ms, LIMITS.compactionMsMax);
      if (ms > LIMITS.compactionMsMax) throw new ShardError('unknown', 'no response');
    });
  const look = (afterMs: number = LIMITS.compactEveryMs) => {
    now += afterMs;
    return compactor.compact();
  };
  await look();
  await look();
  expect(compact).toHaveBeenCalledExactlyOnceWith(1);
  compact.mockClear();
  lags.length = 0;
  return { status, compact, look, lags, takes, range: store.range, store };
}

it('compacts when the store has grown by half, and keeps the history since its last check', async () => {
  const { status, compact, look } = await compacted();
  for (status.bytesInUse of [60, 70, 89]) await look();
  expect(compact).not.toHaveBeenCalled();
  status.bytesInUse = 90;
  await look();
  expect(compact).toHaveBeenCalledExactlyOnceWith(status.revision - 1);
});

it('compacts a store that does not grow after a while', async () => {
  const { compact, look } = await compacted();
  expect(await look(LIMITS.compactAfterMsMax - 1)).toBe('skipped');
  expect(compact).not.toHaveBeenCalled();
  await look(1);
  expect(compact).toHaveBeenCalledOnce();
});

it('compacts after many commits, even if the store has hardly grown', async () => {
  const { status, compact, look } = await compacted();
  status.revision = LIMITS.compactAfterRevisionsMax - 1;
  expect(await look()).toBe('skipped');
  await look();
  expect(compact).toHaveBeenCalledOnce();
  expect(await look()).toBe('skipped');
});

it.each([{ quotaBytes: 400 }, { quotaBytes: 0 }, { noSpace: true }])(
  'compacts at each check when space may be short: %o',
  async (tight) => {
    const { status, compact, look } = await compacted();
    Object.assign(status, tight);
    await look();
    await look();
    expect(compact).toHaveBeenCalledTimes(2);
  },
);

it('reports a failed compaction with its own cause', async () => {
  const { compact, look } = await compacted();
  const error = new ShardError('unknown', 'no answer');
  compact.mockRejectedValueOnce(error);
  await expect(look(LIMITS.compactAfterMsMax)).rejects.toBe(error);
  await look();
  expect(compact).toHaveBeenCalledTimes(2);
});

it('without permission, fails only if nothing else compacts the store', async () => {
  const { compact, look, range, lags } = await compacted();
  compact.mockRejectedValue(new ShardError('rejected', 'permission denied', { reason: 'not_allowed' }));
  range.mockRejectedValueOnce(new ShardError('rejected', 'required revision has been compacted'));
  await look(LIMITS.compactAfterMsMax);
  await look(LIMITS.historyMsMax - 1);
  await expect(look(1)).rejects.toThrow('--auto-compaction-mode');
  expect(lags.at(-1)).toBe(0);
});

it('reports a lag that grows until etcd has caught up, and names the remedy', async () => {
  const { status, look, lags, takes } = await compacted();
  status.noSpace = true;
  for (const ms of [2_000, Infinity, Infinity, 5_000, 1_000]) takes(ms);
  await look(0);
  await expect(look(0)).rejects.toThrow('--compaction-sleep-interval');
  await expect(look(0)).rejects.toThrow('--compaction-sleep-interval');
  for (let i = 0; i < 3; i++) await look(0);
  expect(lags).toEqual([2_000, 60_000, 120_000, 125_000, 1_000]);
});

it.each(['slow', 'waited'] as const)('chooses a new revision after a long call: %s', async (kind) => {
  const { status, compact, look, takes } = await compacted();
  status.noSpace = true;
  if (kind === 'slow') takes(LIMITS.slowCompactionMs);
  else compact.mockResolvedValueOnce('waited');
  await look();
  status.revision = 1_000;
  await look();
  await look();
  expect(compact.mock.calls).toEqual([[2], [1_001]]);
});

it.each(['compact', 'status'] as const)('counts no outage as lag, if %s notices it', async (call) => {
  const { status, look, lags, takes, store } = await compacted();
  status.noSpace = true;
  takes(Infinity);
  await expect(look(0)).rejects.toThrow('--compaction-sleep-interval');
  vi.spyOn(store, call).mockRejectedValueOnce(new ShardError('unknown', 'no connection'));
  await expect(look(0)).rejects.toThrow('no connection');
  takes(1_000);
  await look(600_000);
  expect(lags.at(-1)).toBe(1_000);
});
