/**
 * Compares the messages in the broker with the trail that the stores committed:
 *
 *   every record has its event, and there is no gap
 *   an event that is sent again is the same, byte for byte
 *   without those copies, the events of each slot form one chain
 *   signed heads name only events that the broker already had
 */
import { hashOfEvent } from '../../../src/audit/event.ts';
import { readSignedHeads } from '../../../src/audit/signed-heads.ts';
import { SlotVerifier } from '../../../src/audit/verify.ts';
import { readTrail, TrailKind } from '../../../src/lock/journal/trail.ts';
import { TRAIL_PREFIX } from '../../../src/storage/slots/records.ts';
import type { ModelBroker } from '../world/model-broker.ts';
import type { Violation } from '../checks/history.ts';
import { type AuditedStore, writesOf } from '../checks/store-audit.ts';

interface PublishedEvent {
  readonly id: string;
  readonly slot: number;
  readonly number: number;
  readonly event: string;
  readonly namespace?: string;
}

/** Events that stand for no record. */
const WITHOUT_RECORD = ['gap', 'moved'];

export class PublishedAudit {
  private readonly broker: ModelBroker;
  /** By slot and number: how many of the records have no event yet. */
  private readonly missing = new Map<string, number>();
  /** The first message of each event, by id. */
  private readonly firsts = new Map<string, string>();
  /** When each of those arrived, by its hash. */
  private readonly arrivals = new Map<string, number>();
  private readonly chains = new Map<number, SlotVerifier>();
  private readonly problems: string[] = [];
  private read = 0;

  /** Expects events for the records that were committed from the time `from` until now. */
  constructor(broker: ModelBroker, stores: readonly AuditedStore[], from: number) {
    this.broker = broker;
    for (const { applied } of writesOf(stores))
      for (const { key, value } of applied.at < from ? [] : applied.changes) {
        if (value === undefined || !key.startsWith(TRAIL_PREFIX)) continue;
        readTrail(value, ({ kind, slot, number }) => {
          if (kind !== TrailKind.none && kind !== TrailKind.raised)
            this.missing.set(`${slot}/${number}`, (this.missing.get(`${slot}/${number}`) ?? 0) + 1);
        });
      }
  }

  /** Reads the broker's new messages. Returns whether all expected events have arrived. */
  catchUp(): boolean {
    for (; this.read < this.broker.events.length; this.read++) this.add(this.broker.events[this.read].json);
    return this.missing.size === 0;
  }

  private add(json: string): void {
    const { id, slot, number, event, namespace = '' } = JSON.parse(json) as PublishedEvent;
    const first = this.firsts.get(id);
    if (first === json) return;
    if (first !== undefined) return void this.problems.push(`${first} was sent again as ${json}`);
    this.firsts.set(id, json);
    this.arrivals.set(hashOfEvent(json), this.read);
    if (!this.chains.has(slot)) this.chains.set(slot, new SlotVerifier({ hash: undefined }));
    this.chains.get(slot)!.add(json);
    if (event === 'gap') this.problems.push(`a gap: ${json}`);
    if (!/^[\w-]*$/.test(namespace)) this.problems.push(`an invalid namespace: ${json}`);
    if (WITHOUT_RECORD.includes(event)) return;
    const key = `${slot}/${number}`;
    const left = (this.missing.get(key) ?? 0) - 1;
    if (left > 0) this.missing.set(key, left);
    else this.missing.delete(key);
  }

  /** @param hasAllData false if a store was lost or restored, which leaves gaps and may break chains */
  violations(hasAllData: boolean): Violation[] {
    const lost = this.catchUp()
      ? []
      : [`${this.missing.size} records have no event: ${[...this.missing.keys()].slice(0, 20).join()}`];
    const broken = [...this.chains.values()].flatMap((chain) => chain.end().problems);
    const texts = hasAllData ? [...lost, ...this.problems, ...broken, ...this.earlyHeads()] : lost;
    return texts.map((text) => ({ rule: 'published', text }));
  }

  private earlyHeads(): string[] {
    return this.broker.heads.flatMap(({ text, after }) =>
      [...readSignedHeads(text).heads]
        .filter(([, { hash }]) => (this.arrivals.get(hash) ?? Infinity) >= after)
        .map(([slot, { number }]) => `the head ${slot}/${number} was signed before its event was sent`),
    );
  }
}
