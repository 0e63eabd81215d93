/**
 * Several processes (model-process.ts) that share one set of slot records. Each
 * process learns of changes in them with a delay.
 */
import { NO_TERM } from '../../../src/worker/channel/messages.ts';
import type { Op } from '../../../src/platform/op.ts';
import { SteppedClock } from '../../api/rig/stepped-clock.ts';
import {
  type Asked,
  CLIENT,
  type ModelHost,
  type ModelWorker,
  ModelLink,
  ModelProcess,
  SHARD,
  SLOTS,
} from './model-process.ts';

interface SlotRecord {
  owner: string | undefined;
  next: string | undefined;
}

export class World implements ModelHost {
  readonly clock = new SteppedClock(0);
  readonly processes: ModelProcess[];
  readonly slots: SlotRecord[];
  readonly asked: Asked[] = [];
  /** Ids of requests, in the order in which they took effect. */
  readonly effects: number[] = [];
  nextId = 10;
  private terms = 0;
  private connections = CLIENT;

  constructor(processes: number) {
    this.slots = Array.from({ length: SLOTS }, () => ({ owner: undefined, next: undefined }));
    this.processes = Array.from({ length: processes }, (_, i) => new ModelProcess(this, i));
    this.tellTerms();
  }

  get workers(): ModelWorker[] {
    return this.processes.flatMap(({ workers }) => workers);
  }

  get allLinks(): ModelLink[] {
    return this.processes.flatMap(({ links }) => [...links.values()]);
  }

  newTerm(): string {
    return String(++this.terms).padStart(16, '0');
  }

  effect(op: Op): void {
    this.effects.push(op.argument);
  }

  // ---- changes of slots

  workerOf(term: string | undefined): ModelWorker | undefined {
    return this.workers.find((worker) => worker.term === term);
  }

  take(slot: number): void {
    const record = this.slots[slot];
    const successor = this.workerOf(record.next);
    if (record.owner !== undefined || successor === undefined) return;
    record.owner = successor.term;
    record.next = undefined;
    successor.adopt(slot);
  }

  handOver(slot: number, to: ModelWorker): void {
    const record = this.slots[slot];
    const owner = this.workerOf(record.owner);
    if (owner === undefined || owner === to) return;
    owner.lose([slot]);
    record.owner = undefined;
    record.next = to.term;
    this.tellOwner(slot, to.term);
  }

  /** The worker takes a slot whose owner has ended. */
  takeOver(slot: number, by: ModelWorker): void {
    const record = this.slots[slot];
    if (this.workerOf(record.owner ?? record.next) !== undefined) return;
    record.owner = by.term;
    record.next = undefined;
    this.tellOwner(slot, by.term);
    by.adopt(slot);
  }

  endTerm(worker: ModelWorker): void {
    worker.lose([...worker.ownedSlots.keys()]);
    worker.term = this.newTerm();
    this.tellTerms();
  }

  private tellOwner(slot: number, term: string): void {
    for (const { watch } of this.processes) {
      watch.push({
        kind: 'owners',
        shard: SHARD,
        slots: Uint16Array.of(slot),
        epochs: Uint32Array.of(1),
        owners: Uint16Array.of(term === '' ? NO_TERM : 0),
        terms: [term],
      });
    }
  }

  private tellTerms(): void {
    const terms = this.workers.map(({ term, worker, process }) => {
      return { id: term, process: process.name, address: '', version: '', worker, state: 'serving' } as const;
    });
    for (const { watch } of this.processes) watch.push({ kind: 'terms', shard: SHARD, terms });
  }

  // ---- changes of links

  connect(from: ModelProcess, to: ModelProcess): void {
    if (from === to || from.links.has(to.number)) return;
    const link = new ModelLink(from, to, ++this.connections);
    from.links.set(to.number, link);
    to.inbound.set(link.connection, link);
    from.routing.linkUp(to.name);
  }

  disconnect(from: ModelProcess, to: ModelProcess): void {
    const link = from.links.get(to.number);
    from.links.delete(to.number);
    link?.breakDown();
  }
}
