/** A model of Kafka: one log of messages. During faults it has outages, and loses acknowledgements. */
import type { Prober } from '../../../src/audit/kafka/access.ts';
import type { EventBatch, EventSender } from '../../../src/audit/kafka/event-batch.ts';
import type { Domain, Scheduler } from './scheduler.ts';
import type { Random } from '../../../harness/random.ts';

export interface Message {
  readonly slot: number;
  readonly json: string;
}

const DELAY_MS = 3;
const OUTAGE_EVERY_MS = 6_000;
const OUTAGE_MS_MAX = 4_000;
/** Probability per call during faults that only a part of it arrives, or all of it without a reply. */
const BREAKS_OFF = 0.05;

export class ModelBroker {
  readonly events: Message[] = [];
  /** Signed heads, each with the number of events that had arrived before it. */
  readonly heads: { readonly text: string; readonly after: number }[] = [];
  /** The processes that have sent events. */
  readonly senders = new Set<string>();
  private readonly scheduler: Scheduler;
  private readonly random: Random;
  private faultsUntil = 0;
  private downUntil = 0;

  constructor(scheduler: Scheduler, random: Random) {
    this.scheduler = scheduler;
    this.random = random;
  }

  failUntil(until: number): void {
    const { scheduler, random } = this;
    this.faultsUntil = until;
    scheduler.after(random.delay(OUTAGE_EVERY_MS), 'the broker may go down', () => {
      if (scheduler.now >= until) return;
      this.downUntil = Math.min(until, scheduler.now + random.between(0, OUTAGE_MS_MAX));
      this.failUntil(until);
    });
  }

  /** @param domain the thread that gets the replies */
  openSender(domain: Domain): EventSender {
    return {
      send: (batch) => {
        const messages = messagesOf(batch);
        return this.call(domain, (share) => {
          this.events.push(...messages.slice(0, Math.round(share * messages.length)));
          this.senders.add(domain.name);
        });
      },
      sendHeads: (_, text) => this.call(domain, () => this.heads.push({ text, after: this.events.length })),
      close: () => Promise.resolve(),
    };
  }

  openProber(domain: Domain): Prober {
    return { probe: () => this.call(domain, () => {}), close: () => Promise.resolve() };
  }

  /** @param store is told how much of the request has arrived, from 0 to 1 */
  private call(domain: Domain, store: (share: number) => void): Promise<void> {
    const { scheduler, random } = this;
    return new Promise((resolve, reject) => {
      scheduler.after(random.delay(DELAY_MS), `the broker receives a request of ${domain.name}`, () => {
        const isDown = scheduler.now < this.downUntil;
        const breaksOff = scheduler.now < this.faultsUntil && random.chance(BREAKS_OFF);
        if (!isDown) store(breaksOff ? random.pick([0.5, 1]) : 1);
        const reply = isDown || breaksOff ? () => reject(new Error('the broker did not respond')) : resolve;
        scheduler.after(random.delay(DELAY_MS), `${domain.name} receives the broker's reply`, reply, domain);
      });
    });
  }
}

function messagesOf({ count, bytes, offsets, slots }: EventBatch): Message[] {
  return Array.from({ length: count }, (_, i) => ({
    slot: slots[i],
    json: bytes.toString('utf8', offsets[2 * i + 1], offsets[2 * i + 2]),
  }));
}
