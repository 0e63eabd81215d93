/** Adds a row that has expired or timed out to a tally. */
import type { Slot } from '../../../lock/slot.ts';
import {
  EXPIRY_SAMPLES_MAX,
  type TimeoutCounts,
  type TimeoutTally,
} from '../../../platform/metrics/timeout-tally.ts';
import { DEFAULT_NAMESPACE } from '../../../protocol/caller.ts';
import { decodeText } from '../../../protocol/field-checks.ts';

export function countExpiry(tally: TimeoutTally, slot: Slot, row: number): void {
  const counts = countsOf(tally, slot, row);
  counts.expired++;
  if (counts.samples.length === EXPIRY_SAMPLES_MAX) return;
  const nameAt = nameOffsetOf(slot, row);
  counts.samples.push({
    name: decodeText(slot.bytes, slot.keyAt(row) + nameAt, slot.keyLength(row) - nameAt),
    owner: decodeText(slot.bytes, slot.ownerAt(row), slot.ownerLength(row)),
    inSession: slot.stub(row) !== 0,
  });
}

export function countWaitTimeout(tally: TimeoutTally, slot: Slot, row: number): void {
  countsOf(tally, slot, row).waitTimeouts++;
}

/** When thousands of locks expire at once, most have the principal of the one before, and need no strings. */
function countsOf(tally: TimeoutTally, slot: Slot, row: number): TimeoutCounts {
  const { bytes } = slot;
  const { latest } = tally;
  const nameAt = nameOffsetOf(slot, row);
  const namespace =
    nameAt === 0 ? DEFAULT_NAMESPACE : decodeOrReuse(bytes, slot.keyAt(row), nameAt - 1, latest?.namespace);
  const principal = decodeOrReuse(bytes, slot.principalAt(row), slot.principalLength(row), latest?.principal);
  if (namespace === latest?.namespace && principal === latest.principal) return latest;
  return tally.of({ namespace, principal });
}

/** Returns `known` itself if it is ASCII, and the bytes spell it. */
function decodeOrReuse(bytes: Uint8Array, at: number, length: number, known = ''): string {
  let i = 0;
  while (i < length && bytes[at + i] < 0x80 && bytes[at + i] === known.charCodeAt(i)) i++;
  return i === length && i === known.length ? known : decodeText(bytes, at, length);
}

/** In a key, the name follows the namespace and a 0 byte. The default namespace has neither. */
function nameOffsetOf(slot: Slot, row: number): number {
  const { bytes } = slot;
  const keyAt = slot.keyAt(row);
  for (let i = 0, length = slot.keyLength(row); i < length; i++) if (bytes[keyAt + i] === 0) return i + 1;
  return 0;
}
