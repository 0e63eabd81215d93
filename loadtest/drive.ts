/** One run of the load driver, as both commands make it: its start time, progress, steps and metrics. */
import { setTimeout as sleep } from 'node:timers/promises';
import { MetricsWindow } from './diagnosis/metrics.ts';
import { clearProgress, showProgress } from './report/terminal.ts';
import type { Demand } from './results/demand.ts';
import type { LoadResult } from './results/result.ts';
import { progressLine } from './results/timeline.ts';
import { startRun } from './run.ts';
import { Knee, type StepLimits } from './schedule/knee.ts';
import type { LoadSettings } from './settings.ts';

/** The delay between all processes being ready and the start of the load. */
const START_MS = 50;
/** How long before a given start time the metrics are read. */
const METRICS_LEAD_MS = 2_000;
/** Drivers whose starts are further apart did not load the servers together. */
export const START_SKEW_MS_MAX = 1_000;

export interface Drive {
  readonly settings: LoadSettings;
  readonly processes: number;
  /** The objective, which a step of the step profile must meet to count as sustained. */
  readonly limits: StepLimits;
  readonly demand: Demand;
  /** What the user should know about the settings before the run. */
  readonly warnings: readonly string[];
  /** When the warm-up begins, in ms since 1970. */
  readonly startAt: number | undefined;
  readonly readsMetrics: boolean;
}

/** @param stopped ends the measured time. The locks are released before the result resolves. */
export async function drive(options: Drive, stopped: AbortSignal): Promise<LoadResult> {
  const { settings, processes, limits, demand, startAt, readsMetrics } = options;
  const knee = settings.profile === 'step' ? new Knee(settings.stretches, limits, demand) : undefined;
  const metrics = readsMetrics ? new MetricsWindow(settings.servers) : undefined;
  // Once the load's sockets are open, a balancer may send no scrape to the process that has most of them.
  await metrics?.open();
  let lateMs = 0;
  const run = startRun(settings, processes, {
    async ready() {
      const waitMs = (startAt ?? 0) - METRICS_LEAD_MS - Date.now();
      if (waitMs > 0) await sleep(waitMs, undefined, { signal: stopped }).catch(() => {});
      await metrics?.open();
      if (startAt !== undefined) lateMs = Date.now() + START_MS - startAt;
      if (lateMs > START_SKEW_MS_MAX) run.stop();
      return performance.now() + START_MS + Math.max(0, -lateMs);
    },
    onSecond(second, open, errors) {
      showProgress(progressLine(second, open, errors));
      if (knee === undefined || second.atSeconds <= 0) return true;
      const steps = knee.found.length;
      const goesOn = knee.see(second);
      if (goesOn && knee.found.length > steps && steps + 1 < settings.stretches.length) void metrics?.open();
      return goesOn;
    },
  });
  const stop = (): void => run.stop();
  if (stopped.aborted) stop();
  stopped.addEventListener('abort', stop);
  const result = await run.result.finally(() => {
    stopped.removeEventListener('abort', stop);
    clearProgress();
  });
  if (lateMs > START_SKEW_MS_MAX)
    throw new Error(
      `the driver was ready ${(lateMs / 1000).toFixed(1)} s after its start time, and sent no load`,
    );
  return {
    ...result,
    demand,
    ...(knee && { steps: knee.found, knee: knee.rate }),
    ...(metrics && { servers: await metrics.close() }),
  };
}
