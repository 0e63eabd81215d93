/** Responds to a query for all waiters of one lock (protocol/binary/waits.ts) from memory, without a round trip. */
import { Buffer } from 'node:buffer';
import type { Slot } from '../../../lock/slot.ts';
import { CODES } from '../../../platform/errors.ts';
import type { Op } from '../../../platform/op.ts';
import { writeJsonResponse } from '../../../protocol/binary/json-response.ts';
import type { QueueQuery } from '../../../protocol/binary/queries.ts';
import type { QueueResponse } from '../../../protocol/binary/waits.ts';
import { reject } from './decide.ts';
import type { Round } from './round.ts';
import { costMsOf } from './state-cost.ts';
import { claimantOf } from './waits-response.ts';

/** Returns the cost of the response. @param slotOf returns undefined for a slot that this worker doesn't serve */
export function* respondWithQueue(
  round: Round,
  op: Op,
  query: QueueQuery,
  slotOf: (number: number) => Slot | undefined,
): Generator<void, number> {
  const slot = slotOf(query.slot);
  if (slot === undefined) {
    reject(round, op, CODES.moving.wire);
    return 0;
  }
  const key = Buffer.from(query.key, 'base64');
  const rows = slot.contendedLockOf(slot.find(key, 0, key.length, query.hash | 0))?.waiters ?? [];
  const waiters = Array.from(rows, (row) => ({ number: slot.fencingToken(row), ...claimantOf(slot, row) }));
  yield;
  const start = writeJsonResponse(
    round.responses,
    op.id,
    JSON.stringify({ waiters } satisfies QueueResponse),
  );
  round.add(op, 0, 0, start);
  return costMsOf(waiters.length, round.responses.length - start);
}
