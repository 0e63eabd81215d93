/**
 * Reports to the front of this process which term owns each slot of a shard. It sends only changes. One
 * worker per process does this.
 */
import { type TermRecord, PLAN_KEY } from '../../../storage/slots/records.ts';
import { decodePlan } from '../../../storage/slots/shards-plan.ts';
import { type WorkerMessage, NO_TERM, type TermInfo } from '../../channel/messages.ts';
import type { SlotView } from '../view/slot-view.ts';
import { StandbyRecords } from './standby-records.ts';

export class OwnerMapPublisher {
  private readonly shard: string;
  private readonly emit: (message: WorkerMessage) => void;
  /** The terms that were sent last, as JSON. */
  private lastTerms = '';
  private living: ReadonlyMap<string, TermRecord> | undefined;
  private readonly standbys = new StandbyRecords();

  constructor(shard: string, emit: (message: WorkerMessage) => void) {
    this.shard = shard;
    this.emit = emit;
  }

  publishTerms(living: ReadonlyMap<string, TermRecord>): void {
    this.living = living;
    const standbys = this.standbys.processesByTerm(living);
    const terms: TermInfo[] = [];
    for (const [id, record] of living) {
      const { process, address, tls, version, commit, region, failureTimeoutMs, lane, state } = record;
      const own = {
        born: record.born,
        ...(tls && { tls }),
        ...(commit !== undefined && { commit }),
        ...(region !== undefined && { region }),
        ...(failureTimeoutMs !== undefined && { failureTimeoutMs }),
        ...(standbys.has(id) && { standby: standbys.get(id)! }),
      };
      terms.push({ id, process, address, ...own, version, worker: lane, state });
    }
    const json = JSON.stringify(terms);
    if (json === this.lastTerms) return;
    this.lastTerms = json;
    this.emit({ kind: 'terms', shard: this.shard, terms });
  }

  /** Ignores every key but the standby records, and the plan that an operator has applied. */
  keyWritten(key: string, value: Uint8Array): void {
    const plan = key === PLAN_KEY ? decodePlan(value) : undefined;
    if (plan !== undefined) return this.emit({ kind: 'plan', plan });
    if (this.standbys.keyWritten(key, value) && this.living !== undefined) this.publishTerms(this.living);
  }

  publishOwners(slots: readonly number[], view: SlotView): void {
    const terms: string[] = [];
    const indexes = new Map<string, number>();
    const owners = Uint16Array.from(slots, (slot) => {
      const record = view.records.get(slot)?.record;
      const term = record?.owner ?? record?.next ?? null;
      if (term === null) return NO_TERM;
      const index = indexes.get(term) ?? terms.push(term) - 1;
      indexes.set(term, index);
      return index;
    });
    const epochs = Uint32Array.from(slots, (slot) => {
      return (view.records.get(slot) ?? view.moved.get(slot))?.record.epoch ?? 0;
    });
    this.emit({ kind: 'owners', shard: this.shard, slots: Uint16Array.from(slots), epochs, owners, terms });
  }
}
