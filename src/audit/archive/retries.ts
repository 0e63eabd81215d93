/** Retries failed work until it succeeds or the sink stops, because servers recover. */
import { setTimeout as pause } from 'node:timers/promises';
import { ConfigError } from '../../platform/config/error.ts';
import { LIMITS } from '../../platform/limits.ts';
import { nextBackoffMs } from '../../platform/backoff.ts';
import type { Report } from '../stage.ts';

export const SINK_STAGES = ['Kafka', 'PostgreSQL', 'archiving old days', 'archiving signed heads'] as const;
export type SinkStage = (typeof SINK_STAGES)[number];

/** What the metrics and the health check of a sink show. */
export class SinkHealth {
  /** When each stage last failed, in ms since the epoch. */
  readonly failedAt = new Map<SinkStage, number>();
  /**
   * Work that is being retried, with the `performance.now()` time of its first failure. A stage can have
   * several entries.
   */
  readonly stuck = new Set<{ readonly stage: SinkStage; readonly since: number }>();
  /** Messages that Kafka deleted before the sink had read them, by topic. */
  readonly lost = new Map<string, number>();
  /** Days that are past their retention but still in PostgreSQL. */
  overdueDays = 0;
  /** The stages without which no event is stored, until each has worked once. */
  readonly starting = new Set<SinkStage>(['Kafka', 'PostgreSQL']);

  /** The stages that are starting or stuck. */
  get unready(): SinkStage[] {
    return [...new Set([...this.starting, ...Array.from(this.stuck, ({ stage }) => stage)])];
  }
}

/** What the parts of a sink share. */
export interface SinkRun {
  readonly report: Report;
  readonly stop: AbortSignal;
  readonly health: SinkHealth;
}

/**
 * @param work long-running work calls `onProgress` whenever it makes progress
 * @throws AbortError if the sink stops first
 * @throws ConfigError from `work`, which a retry can't fix
 */
export async function untilDone<Result>(
  stage: SinkStage,
  { report, stop, health }: SinkRun,
  work: (onProgress: () => void) => Promise<Result>,
): Promise<Result> {
  let logged = '';
  let delayMs: number = LIMITS.sinkRetryMsMin;
  let stuck: { readonly stage: SinkStage; readonly since: number } | undefined;
  const onProgress = (): void => {
    health.starting.delete(stage);
    if (stuck === undefined || stop.aborted) return;
    health.stuck.delete(stuck);
    [stuck, logged, delayMs] = [undefined, '', LIMITS.sinkRetryMsMin];
    report('info', `${stage} works again`, {});
  };
  for (;;) {
    stop.throwIfAborted();
    try {
      const result = await work(onProgress);
      onProgress();
      return result;
    } catch (error) {
      stop.throwIfAborted();
      if (error instanceof ConfigError) throw error;
      health.failedAt.set(stage, Date.now());
      health.stuck.add((stuck ??= { stage, since: performance.now() }));
      const why = reasonOf(error);
      if (why !== logged) report('warn', `${stage} failed; retrying`, { why });
      logged = why;
    }
    await pause(delayMs, undefined, { signal: stop });
    delayMs = nextBackoffMs(delayMs, LIMITS.sinkRetryMsMax);
  }
}

/** Returns only the message, because the error object may contain settings with passwords. */
export function reasonOf(error: unknown): string {
  const { message, code, errors } = error as AggregateError & { code?: string };
  return message || (errors?.[0] as Error | undefined)?.message || code || String(error);
}
