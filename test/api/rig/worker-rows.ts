/** What a test can see of the slots of a worker. */
import { latin1 } from '../../../src/lock/latin1.ts';
import { SessionSlot } from '../../../src/lock/session-state/session-slots.ts';
import type { Slot } from '../../../src/lock/slot.ts';
import { RowKind } from '../../../src/lock/table/row-kinds.ts';
import { boundRowsOf } from '../../../src/lock/transitions.ts';
import { rowsOf } from '../../lock/slot-state.ts';
import type { LocalWorker } from './local-worker.ts';

/** A snapshot of a claim, a session or a stub in the worker. */
export interface Row {
  readonly slot: number;
  readonly key: string;
  readonly token: string;
  readonly fencingToken: number;
  /** The latest expiry that may be reported. A claim that is bound to a stub has the stub's. */
  readonly promisedUntil: number;
  /** The claim belongs to an atomic batch that is not confirmed. */
  readonly isPending: boolean;
  /** Of a stub: the claims that are bound to it now. */
  claims(): Row[];
  /** Of a session: the slots that it has joined now, and whether each is active. */
  slots(): Map<number, boolean>;
}

export class WorkerRows {
  protected worker!: LocalWorker;

  get claims(): Row[] {
    return this.rows(RowKind.claim);
  }

  /** The stubs of sessions and of atomic batches. */
  get stubs(): Row[] {
    return [...this.rows(RowKind.stub), ...this.rows(RowKind.batch)];
  }

  get sessions(): Row[] {
    return this.rows(RowKind.session);
  }

  /** The slot of each held lock, by name. */
  get held(): Map<string, number> {
    return new Map(this.names('claim'));
  }

  /** The name of the lock of each waiter. */
  get waiters(): string[] {
    return this.names('waiter').map(([name]) => name);
  }

  /** The number of waiters that have a client. */
  get attached(): number {
    return this.worker.slots.reduce((sum, slot) => sum + (slot.hasExtras ? slot.extras.attached.size : 0), 0);
  }

  /** The number of waiters that are passed over. */
  get passedOver(): number {
    return this.worker.slots.reduce((sum, slot) => sum + (slot.hasExtras ? slot.extras.silent.size : 0), 0);
  }

  get watchers(): number {
    const locks = this.worker.slots.flatMap((slot) =>
      slot.isWatched ? [...slot.extras.watched.values()] : [],
    );
    return (locks as { watchers: Map<string, unknown> }[]).reduce((sum, lock) => sum + lock.watchers.size, 0);
  }

  private names(kind: string): [name: string, slot: number][] {
    return this.worker.slots.flatMap((slot) =>
      rowsOf(slot)
        .filter((row) => row.kind === kind)
        .map(({ name }): [string, number] => [name, slot.number]),
    );
  }

  stub(number: number, key: string): Row | undefined {
    const slot = this.worker.slot(number);
    return rowOf(slot, slot.findStub(Buffer.from(key, 'latin1'), 0, key.length));
  }

  private rows(kind: RowKind): Row[] {
    return this.worker.slots.flatMap((slot) =>
      slot
        .rows()
        .filter((row) => slot.kind(row) === kind)
        .map((row) => rowOf(slot, row)!),
    );
  }
}

export function rowOf(slot: Slot, row: number): Row | undefined {
  if (row === 0) return undefined;
  return {
    slot: slot.number,
    key: latin1(slot.bytes, slot.keyAt(row), slot.keyLength(row)),
    token: latin1(slot.bytes, slot.tokenAt(row), slot.tokenLength(row)),
    fencingToken: slot.fencingToken(row),
    promisedUntil: slot.promisedUntil(row),
    isPending: slot.isPending(row),
    claims: () => boundRowsOf(slot, row).map((claim) => rowOf(slot, claim)!),
    slots: () =>
      new Map(
        [...slot.extras.sessionSlots.get(row)!].map(([of, state]) => [of, state === SessionSlot.active]),
      ),
  };
}
