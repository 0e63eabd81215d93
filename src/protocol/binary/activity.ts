/**
 * The query for another process's activity, used to compute cluster totals. That process's front
 * responds directly, with the JSON of its `GET /v1/activity`.
 *
 * The query is an Op of kind list with a one-byte token; ordinary listings have no token. Versions that
 * don't support the query return an empty listing page (page.ts).
 */
import { Buffer } from 'node:buffer';
import { Kind, Op } from '../../platform/op.ts';
import { OpResponse, Section, writeResponse, type ResponseBytes } from './response.ts';

const response = new OpResponse();

export function activityQuery(): Op {
  const op = new Op();
  op.kind = Kind.list;
  op.bytes = new Uint8Array(1);
  op.tokenLength = 1;
  return op;
}

/**
 * Also requests the samples of at least the last `historyMs`. The token's byte holds the base-2 logarithm,
 * because 0.1.0 would read other fields as parameters of a listing. 0.2.0 ignores the byte.
 */
export function requestHistory(op: Op, historyMs: number): void {
  op.bytes[op.tokenAt] = Math.min(255, Math.ceil(Math.log2(historyMs)));
}

/** Returns 0 if the query requests no samples. */
export function requestedHistoryMs({ bytes, tokenAt }: Op): number {
  return bytes[tokenAt] === 0 ? 0 : 2 ** bytes[tokenAt];
}

export function isActivityQuery({ kind, tokenLength }: Op): boolean {
  return kind === Kind.list && tokenLength === 1;
}

export function writeActivity(target: ResponseBytes, id: number, activity: string): void {
  response.id = id;
  response.status = 200;
  response.code = 0;
  response.sections = Section.detail;
  response.detailBytes = Buffer.from(activity);
  response.detailAt = 0;
  response.detailLength = response.detailBytes.length;
  writeResponse(target, response);
}

/** Returns undefined if the process runs a version that doesn't support the query. */
export function readActivity({ detailBytes, detailAt, detailLength }: OpResponse): object | undefined {
  const text = Buffer.from(detailBytes.buffer, detailBytes.byteOffset + detailAt, detailLength);
  // A listing page begins with a slot number as a u32, so its third byte is 0. JSON has no zero bytes.
  return text[2] === 0 ? undefined : (JSON.parse(text.toString()) as object);
}
