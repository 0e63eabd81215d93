import { expect, test } from 'vitest';
import { Balancer } from '../../../src/api/balance/balancer.ts';
import { LoadExchange } from '../../../src/api/balance/load-exchange.ts';
import type { FrontCore } from '../../../src/api/wiring/front-core.ts';
import { SlotOwnership } from '../../../src/cluster/routing/slot-ownership.ts';
import { systemClock } from '../../../src/platform/clock.ts';
import { LIMITS } from '../../../src/platform/limits.ts';
import type { TermInfo } from '../../../src/worker/channel/messages.ts';

test('the first owner of a region returns its recent reports', async () => {
  let now = 0;
  const called: string[] = [];
  const owners = Object.entries({ a: 'us', b: 'eu', c: 'eu' }).map(([process, region]) => ({
    info: { process, address: process, region } as TermInfo,
  }));
  const loads: LoadExchange = new LoadExchange(
    {
      living: () => owners,
      call: async ({ process }, call) => {
        called.push(process);
        return JSON.parse(loads.serve(JSON.stringify(call))!);
      },
    },
    { ...systemClock, now: () => now },
  );
  const othersOf = async (process: string, region: string): Promise<string[]> =>
    (await loads.exchange({ process, region, sockets: 1, requests: 0 })).map((other) => other.process);

  expect(await othersOf('gateway', 'eu')).toEqual([]);
  expect(await othersOf('distant', 'us')).toEqual([]);
  expect(await othersOf('c', 'eu')).toEqual(['gateway']);
  now += LIMITS.loadReportMs + 1;
  expect(await othersOf('gateway', 'eu')).toEqual([]);
  expect(called).toEqual(['b', 'a', 'b', 'b']);
});

test('an owner that only a lost shard lists collects no reports', async () => {
  const ownership = new SlotOwnership(1, ['s0', 's1'], 'self');
  for (const [shard, process] of Object.entries({ s0: 'self', s1: 'ended' })) {
    const terms = [{ id: process, process, address: process } as TermInfo];
    ownership.terms({ kind: 'terms', shard, terms }, () => {});
  }
  ownership.shardDown('s1', true);
  const core = { routing: ownership, settings: { clock: systemClock } } as unknown as FrontCore;
  const { loads } = new Balancer(core, true);
  const other = { process: 'other', sockets: 1, requests: 0 };
  loads.serve(JSON.stringify({ kind: 'load', report: other }));
  expect(await loads.exchange({ ...other, process: 'self' })).toEqual([other]);
});
