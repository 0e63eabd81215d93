/**
 * Whether this process can deliver to Kafka. Its sends show that while it has events, and a probe otherwise.
 * A process that can't deliver loses its work only to one that can, so an outage of Kafka moves nothing.
 */
import type { Clock } from '../../platform/clock.ts';
import { LIMITS } from '../../platform/limits.ts';
import type { Stage } from '../stage.ts';
import { TopicUnavailable } from './event-batch.ts';

/** A process whose last send has failed gets no share for this long. */
const KAFKA_DISTRUST_MS = 60_000;

export interface Prober {
  /** Resolves if the brokers that would receive events respond. Calls must not overlap. */
  probe(): Promise<void>;
  close(): Promise<void>;
}

export class KafkaAccess {
  private readonly prober: Prober;
  private readonly clock: Clock;
  private readonly stage: Stage;
  private reachedAt = -Infinity;
  private probeAt = -Infinity;
  /** When the last send failed, unless it would have failed in every process. */
  private failedAt = -Infinity;

  constructor(prober: Prober, clock: Clock, stage: Stage) {
    this.prober = prober;
    this.clock = clock;
    this.stage = stage;
  }

  /** A probe writes nothing, so it doesn't make up for a failed send. */
  get canDeliver(): boolean {
    const now = this.clock.now();
    return now - this.reachedAt < 2 * LIMITS.kafkaProbeMs && now - this.failedAt > KAFKA_DISTRUST_MS;
  }

  /** Starts a probe in the background if one is due. */
  poll(): void {
    if (this.clock.now() >= Math.max(this.probeAt, this.reachedAt + LIMITS.kafkaProbeMs)) void this.probe();
  }

  /** Waits for a send of events, and records its outcome. */
  async watch(sending: Promise<void>): Promise<void> {
    try {
      await sending;
    } catch (error) {
      if (!(error instanceof TopicUnavailable)) this.failedAt = this.clock.now();
      throw error;
    }
    this.failedAt = -Infinity;
    this.reachedAt = this.clock.now();
    this.stage.succeeded('probe');
  }

  close(): Promise<void> {
    return this.prober.close();
  }

  private async probe(): Promise<void> {
    this.probeAt = Infinity;
    if (await this.stage.attempt('probe', 'this process cannot reach Kafka', () => this.prober.probe()))
      this.reachedAt = this.clock.now();
    this.probeAt = this.clock.now() + LIMITS.kafkaProbeMs;
  }
}
