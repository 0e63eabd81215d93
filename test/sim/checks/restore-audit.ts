/**
 * Replaces store-audit.ts if a store went back in time, which undoes acknowledged writes. One promise about
 * the journals remains: the effects of a slot have rising numbers, so no fencing token is used again.
 */
import type { Violation } from './history.ts';
import { readJournalEntry } from '../../lock/journal/documented-reader.ts';
import { type AuditedStore, writesOf } from './store-audit.ts';

export function checkNumbersRise(stores: readonly AuditedStore[]): Violation[] {
  const violations: Violation[] = [];
  const highest = new Map<number, number>();
  // A commit in doubt is sent again, and so may be written both before and after the restore.
  const entries = new Set<string>();
  for (const { name, applied } of writesOf(stores)) {
    for (const { key, value } of applied.changes) {
      const [, kind, , seq] = key.split('/');
      if (kind !== 'journal' || Number(seq) === 0 || value === undefined || entries.has(key)) continue;
      entries.add(key);
      for (const { slot, number } of readJournalEntry(value)) {
        const last = highest.get(slot) ?? 0;
        highest.set(slot, Math.max(last, number));
        if (number > last) continue;
        const text = `${name} at ${applied.at.toFixed(1)}: ${applied.by} wrote effect ${number} of slot ${slot} after ${last}`;
        violations.push({ rule: 'fencing', text });
      }
    }
  }
  return violations;
}
