/** Adds a row that has expired or timed out to a tally. */
import { latin1 } from '../../../lock/latin1.ts';
import type { Slot } from '../../../lock/slot.ts';
import { splitJobKey } from '../../../lock/table/job-table.ts';
import {
  EXPIRY_SAMPLES_MAX,
  type TimeoutCounts,
  type TimeoutTally,
} from '../../../platform/metrics/timeout-tally.ts';
import { decodeText } from '../../../protocol/field-checks.ts';

export function countExpiry(tally: TimeoutTally, slot: Slot, row: number): void {
  const counts = countsOf(tally, slot, row);
  counts.expired++;
  if (counts.samples.length === EXPIRY_SAMPLES_MAX) return;
  counts.samples.push({
    name: splitJobKey(latin1(slot.bytes, slot.keyAt(row), slot.keyLength(row))).name,
    owner: decodeText(slot.bytes, slot.ownerAt(row), slot.ownerLength(row)),
    inSession: slot.stub(row) !== 0,
  });
}

export function countWaitTimeout(tally: TimeoutTally, slot: Slot, row: number): void {
  countsOf(tally, slot, row).waitTimeouts++;
}

function countsOf(tally: TimeoutTally, slot: Slot, row: number): TimeoutCounts {
  const { bytes } = slot;
  const keyAt = slot.keyAt(row);
  const separator = bytes.subarray(keyAt, keyAt + slot.keyLength(row)).indexOf(0);
  return tally.of({
    namespace: separator < 0 ? 'default' : decodeText(bytes, keyAt, separator),
    principal: decodeText(bytes, slot.principalAt(row), slot.principalLength(row)),
  });
}
