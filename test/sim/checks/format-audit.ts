/** Checks that a store gets no moves while one of its terms can't read them. */
import { Buffer } from 'node:buffer';
import { LIMITS } from '../../../src/platform/limits.ts';
import { decodeTermRecord } from '../../../src/storage/slots/records.ts';
import type { Violation } from './history.ts';
import type { AuditedStore } from './store-audit.ts';

/** The time until all workers know of a new term, if the store responds and no thread is paused. */
const NOTICED_MS = LIMITS.termPollAloneMs + 300;

export function checkFormats({ name, log }: AuditedStore): Violation[] {
  const violations: Violation[] = [];
  /** When each living term of an older version began. */
  const older = new Map<string, number>();
  for (const { at, by, changes } of log) {
    for (const { key, value } of changes) {
      if (value === undefined) older.delete(key);
      else if (key.startsWith('holdfast/term/')) {
        if (!older.has(key) && decodeTermRecord(value).formats === undefined) older.set(key, at);
      } else if (at - Math.min(...older.values()) > NOTICED_MS && isNewFormat(key, value)) {
        const text = `${name} at ${at.toFixed(1)}: ${by} wrote ${key}, which ${[...older.keys()].join()} can't read`;
        violations.push({ rule: 'formats', text });
      }
    }
  }
  return violations;
}

function isNewFormat(key: string, value: Uint8Array): boolean {
  return key.split('/')[1] === 'slot-moved' && Buffer.from(value).includes('"pending":true');
}
