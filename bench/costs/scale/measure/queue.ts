/** Measures the hand-offs of one lock through a queue of waiting clients. */
import { CpuSampler } from '../../../../loadtest/cpu.ts';
import { judge, type ServiceResult } from '../../../load/queue/turns.ts';
import { HoldfastService } from '../../../load/queue/holdfast.ts';
import { coresByPart } from '../../../load/load.ts';
import type { QueuePoint, QueueSample, Settings } from '../point.ts';
import { memoryOf, type RunningSystem } from '../../../system/system.ts';
import { mediansOf } from '../../../report/statistics.ts';

export async function measureQueue(
  running: RunningSystem,
  point: QueuePoint,
  settings: Settings,
): Promise<Omit<QueueSample, 'dimension' | 'run'>> {
  const wsUrls = running.targets.map(({ wsUrl }) => wsUrl);
  const service = new HoldfastService(wsUrls);
  // The clients are part of this process.
  const sampler = new CpuSampler(new Map([...running.pids, ['load', process.pid]]));
  const fromWallMs = performance.timeOrigin + performance.now();
  // A short queue drains quickly, so repeat it for as long as other points are measured.
  const rounds: ServiceResult[] = [];
  const until = performance.now() + settings.seconds * 1000;
  do rounds.push(judge(service, await service.run(point.waiters, point.holdMs)));
  while (performance.now() < until);
  const toWallMs = performance.timeOrigin + performance.now();
  sampler.stop();
  const { handOffsPerSecond, p50Ms, p95Ms } = mediansOf(rounds);
  return {
    ...{ point, memory: memoryOf(running), handOffsPerSecond, p50Ms, p95Ms },
    isInOrder: rounds.every((round) => round.inOrder),
    failed: rounds.reduce((sum, { served, overlaps }) => sum + point.waiters - served + overlaps, 0),
    cores: coresByPart(sampler.between(fromWallMs, toWallMs), point.system.lanes),
  };
}
