/** The keys of the audit log. log.ts describes their values. */
import { Buffer } from 'node:buffer';

const GROUP_BYTES = 6;
/** Greater than any group number. */
export const LAST_GROUP = 2 ** 48 - 1;

export function key(kind: string): Buffer {
  return Buffer.from(kind, 'latin1');
}

export function slotKey(slot: number, group: number): Buffer {
  const at = Buffer.allocUnsafe(3 + GROUP_BYTES);
  at.write('e', 'latin1');
  at.writeUInt16BE(slot, 1);
  at.writeUIntBE(group, 3, GROUP_BYTES);
  return at;
}

export function groupKey(group: number): Buffer {
  return numbered('g', group);
}

export function timesKey(block: number): Buffer {
  return numbered('t', block);
}

export function principalKey(principal: string, group: number): Buffer {
  return numbered(`p${principal}\0`, group);
}

export function headKey(slot: number): Buffer {
  const at = Buffer.allocUnsafe(3);
  at.write('h', 'latin1');
  at.writeUInt16BE(slot, 1);
  return at;
}

/** The group that a key of a slot, a principal or a group names. */
export function groupIn(at: Buffer): number {
  return at.readUIntBE(at.length - GROUP_BYTES, GROUP_BYTES);
}

export function slotList(slots: readonly number[]): Buffer {
  const list = Buffer.alloc(2 * slots.length);
  for (const [i, slot] of slots.entries()) list.writeUInt16BE(slot, 2 * i);
  return list;
}

export function slotsIn(list: Buffer): number[] {
  return Array.from({ length: list.length / 2 }, (_, i) => list.readUInt16BE(2 * i));
}

function numbered(prefix: string, number: number): Buffer {
  const at = Buffer.from(prefix + '\0'.repeat(GROUP_BYTES));
  at.writeUIntBE(number, at.length - GROUP_BYTES, GROUP_BYTES);
  return at;
}
