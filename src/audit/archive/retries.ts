/** Servers come back: what failed is tried again until it succeeds, or until the program stops. */
import { setTimeout as pause } from 'node:timers/promises';
import { ConfigError } from '../../platform/config/error.ts';
import { LIMITS } from '../../platform/limits.ts';
import type { Report } from '../stage.ts';

export const SINK_STAGES = ['Kafka', 'PostgreSQL', 'archiving old days', 'archiving signed heads'] as const;
export type SinkStage = (typeof SINK_STAGES)[number];

/** What the metrics of a sink show. */
export class SinkHealth {
  /** When each stage failed last, in ms since 1970. */
  readonly failedAt = new Map<SinkStage, number>();
  /** Work that is being retried, and since when by `performance.now()`. A stage can have several. */
  readonly stuck = new Set<{ readonly stage: SinkStage; readonly since: number }>();
  /** By topic: messages that Kafka deleted before the sink had read them. */
  readonly lost = new Map<string, number>();
  /** Days that PostgreSQL still has although their time is up. */
  overdueDays = 0;
}

/** What the parts of a sink share. */
export interface SinkRun {
  readonly report: Report;
  readonly stop: AbortSignal;
  readonly health: SinkHealth;
}

/**
 * @param work if it runs until the sink stops, it calls `works` whenever it has made progress
 * @throws AbortError: the signal came first
 * @throws ConfigError of `work`: no retry can help
 */
export async function untilDone<Result>(
  stage: SinkStage,
  { report, stop, health }: SinkRun,
  work: (works: () => void) => Promise<Result>,
): Promise<Result> {
  let logged = '';
  let delayMs: number = LIMITS.sinkRetryMsMin;
  let stuck: { readonly stage: SinkStage; readonly since: number } | undefined;
  const works = (): void => {
    if (stuck === undefined || stop.aborted) return;
    health.stuck.delete(stuck);
    [stuck, logged, delayMs] = [undefined, '', LIMITS.sinkRetryMsMin];
    report('info', `${stage} works again`, {});
  };
  for (;;) {
    stop.throwIfAborted();
    try {
      const result = await work(works);
      works();
      return result;
    } catch (error) {
      stop.throwIfAborted();
      if (error instanceof ConfigError) throw error;
      health.failedAt.set(stage, Date.now());
      health.stuck.add((stuck ??= { stage, since: performance.now() }));
      const why = reasonOf(error);
      if (why !== logged) report('warn', `${stage} failed, and is tried again until it works`, { why });
      logged = why;
    }
    await pause(delayMs, undefined, { signal: stop });
    delayMs = Math.min(2 * delayMs, LIMITS.sinkRetryMsMax);
  }
}

/** The error itself could have settings in it, with passwords. */
export function reasonOf(error: unknown): string {
  const { message, code, errors } = error as AggregateError & { code?: string };
  return message || (errors?.[0] as Error | undefined)?.message || code || String(error);
}
