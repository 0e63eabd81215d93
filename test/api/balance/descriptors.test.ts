import fs from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { setImmediate as turn } from 'node:timers/promises';
import { expect, it, vi } from 'vitest';
import { Balancer } from '../../../src/api/balance/balancer.ts';
import type { FrontCore } from '../../../src/api/wiring/front-core.ts';
import { LIMITS } from '../../../src/platform/limits.ts';
import type { Clock } from '../../../src/platform/clock.ts';
import { watchDescriptors } from '../../../src/platform/resources/descriptors.ts';

function withoutDescriptors(work: () => void): void {
  const open = vi.spyOn(fs, 'openSync').mockImplementation(() => {
    throw Object.assign(new Error('too many open files'), { code: 'EMFILE' });
  });
  syncBuiltinESMExports();
  try {
    work();
  } finally {
    open.mockRestore();
    syncBuiltinESMExports();
  }
}

it.each([true, false])('ends an HTTP connection only if a descriptor is free: %s', async (isFree) => {
  const settings = { clock: { now: () => 0 }, identity: { id: 'busy' } };
  const core = { settings, cluster: { readiness: () => ({ ready: true }) } };
  const balancer = new Balancer(core as unknown as FrontCore, true);
  vi.spyOn(balancer.loads, 'exchange').mockResolvedValue([{ process: 'idle', sockets: 0, requests: 0 }]);
  const respond = (): void => {
    for (let i = 0; i < 100; i++) balancer.endsConnection();
  };
  for (let step = 0; step < 20; step++) {
    balancer.sweep((step * LIMITS.balanceIntervalMs) / 2, { clients: 0, askToMove: () => 0 });
    await turn();
    if (isFree) respond();
    else withoutDescriptors(respond);
  }
  expect(balancer.counts.httpCloses > 0).toBe(isFree);
});

it('logs a shortage once, even if descriptors come and go, and then its end', () => {
  const checks: (() => void)[] = [];
  const clock = { after: (_: number, check: () => void) => checks.push(check) };
  const log = { warn: vi.fn(), info: vi.fn() };
  watchDescriptors(clock as unknown as Clock, log);
  for (let second = 0; second < 30; second++) {
    if (second === 2 || second === 5) withoutDescriptors(checks[second]);
    else checks[second]();
  }
  expect(log.warn.mock.calls).toEqual([[{}, expect.stringContaining('out of file descriptors')]]);
  expect(log.info).toHaveBeenCalledOnce();
});
