/**
 * Each term lists the terms of whose slots it has current copies, for `/v1/cluster`. For a stopping term it adds
 * `TERM:BITMAP`, the slots that it has, which orders that term's handovers. No lock's safety depends on these records.
 */
import { Buffer } from 'node:buffer';
import { SlotSet } from '../../../platform/slot-set.ts';
import type { ShardStore } from '../../../storage/store.ts';
import { FOLLOWED_PREFIX, type TermRecord } from '../../../storage/slots/records.ts';

const STANDBY_PREFIX = `${FOLLOWED_PREFIX}-standby/`;

/** @throws ShardError */
export async function writeStandbyRecord(
  store: ShardStore,
  { id, lease }: { readonly id: string; readonly lease: string },
  entries: readonly string[],
): Promise<void> {
  const value = Buffer.from(entries.join());
  await store.txn({ compares: [], changes: [{ put: STANDBY_PREFIX + id, value, lease }] });
}

export function copiedSlotsEntry(term: string, slots: Iterable<number>): string {
  const set = new SlotSet();
  for (const slot of slots) set.add(slot);
  return `${term}:${Buffer.from(set.bytes).toString('base64')}`;
}

/** Returns undefined unless this is a standby record that lists slots of `term`. */
export function copiedSlotsIn(key: string, value: Uint8Array, term: string): SlotSet | undefined {
  if (!key.startsWith(STANDBY_PREFIX)) return undefined;
  const bitmap = entriesOf(value)
    .find((entry) => entry.startsWith(`${term}:`))
    ?.slice(term.length + 1);
  return bitmap === undefined ? undefined : new SlotSet(Buffer.from(bitmap, 'base64'));
}

const entriesOf = (value: Uint8Array): string[] => Buffer.from(value).toString().split(',');

/** The standby records of one shard, as its watch has delivered them. */
export class StandbyRecords {
  private readonly followed = new Map<string, readonly string[]>();
  private lastLiving: ReadonlyMap<string, TermRecord> = new Map();

  /** Returns false for any other key. */
  keyWritten(key: string, value: Uint8Array): boolean {
    if (!key.startsWith(STANDBY_PREFIX)) return false;
    this.followed.set(key.slice(STANDBY_PREFIX.length), entriesOf(value));
    return true;
  }

  /** Returns the process of each term's current standby, and forgets the records of terms that have ended. */
  processesByTerm(living: ReadonlyMap<string, TermRecord>): Map<string, string> {
    const processes = new Map<string, string>();
    for (const [standby, terms] of this.followed) {
      const process = living.get(standby)?.process;
      if (process !== undefined) for (const term of terms) processes.set(term, process);
      // A record can arrive before its term has been read.
      else if (this.lastLiving.has(standby)) this.followed.delete(standby);
    }
    this.lastLiving = living;
    return processes;
  }
}
