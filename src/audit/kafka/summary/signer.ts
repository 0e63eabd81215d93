/**
 * Signs the summary's heads and sends them to Kafka. It works in the background, so that
 * heartbeats never wait for Kafka.
 */
import type { Clock } from '../../../platform/clock.ts';
import { LIMITS } from '../../../platform/limits.ts';
import { SUMMARY_HEADS_PREFIX } from '../../../storage/slots/records.ts';
import type { ShardStore } from '../../../storage/store.ts';
import type { ChainIdentity } from '../../chain.ts';
import { signHeads } from '../../signed-heads.ts';
import type { Stage } from '../../stage.ts';
import type { EventSender } from '../event-batch.ts';
import { readHeads } from '../stored-heads.ts';

export class Signer {
  /** Whether the heads may have changed since they were last signed. */
  isOutdated = false;
  private readonly identity: ChainIdentity;
  private readonly sender: EventSender;
  private readonly clock: Clock;
  private readonly stage: Stage;
  /** It is kept while Kafka is down, because removing the events after it can be detected only with it. */
  private unsent: string | undefined;
  private dueAt = 0;
  private sending: Promise<unknown> | undefined;

  constructor(identity: ChainIdentity, sender: EventSender, clock: Clock, stage: Stage) {
    this.identity = identity;
    this.sender = sender;
    this.clock = clock;
    this.stage = stage;
  }

  /** Signs the heads as they are before a new holder collects more. @throws ShardError */
  async signStart(home: ShardStore): Promise<void> {
    this.unsent ??= await this.sign(home);
    this.dueAt = -Infinity;
  }

  /** The holder of the summary calls this regularly. */
  poll(home: ShardStore): void {
    if (this.sending !== undefined || this.clock.now() < this.dueAt) return;
    this.sending = this.send(home).finally(() => (this.sending = undefined));
  }

  /** Signs what has been recorded so far, without waiting for the interval. */
  async flush(home: ShardStore): Promise<void> {
    await this.sending;
    this.isOutdated = true;
    if (this.unsent !== undefined) await this.send(home);
    if (this.unsent === undefined) await this.send(home);
  }

  close(): Promise<void> {
    return this.sender.close();
  }

  private async send(home: ShardStore): Promise<void> {
    if (this.unsent === undefined && !this.isOutdated) return;
    const message = 'signed heads of the audit trail could not be sent';
    const isSent = await this.stage.attempt('sign', message, async () => {
      if (this.unsent === undefined) {
        this.unsent = await this.sign(home);
        this.isOutdated = false;
      }
      await this.sender.sendHeads(this.identity.cluster, this.unsent);
      this.unsent = undefined;
    });
    this.dueAt = this.clock.now() + (isSent ? LIMITS.headsSignMs : LIMITS.publisherMs);
  }

  private async sign(home: ShardStore): Promise<string> {
    const heads = await readHeads(home, SUMMARY_HEADS_PREFIX);
    return signHeads(this.identity, heads, this.clock.wallMs());
  }
}
