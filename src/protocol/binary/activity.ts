/**
 * The question what another process has done, for the sums of the cluster. The front of that
 * process answers it itself, with the JSON of its `GET /v1/activity`.
 *
 * The question is an Op of kind list with a token of one byte, which ordinary listings don't
 * have. Versions that don't know it answer with an empty page of a listing (page.ts).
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

/** undefined: the process is of a version that doesn't know the question. */
export function readActivity({ detailBytes, detailAt, detailLength }: OpResponse): object | undefined {
  const text = Buffer.from(detailBytes.buffer, detailBytes.byteOffset + detailAt, detailLength);
  // A page of a listing begins with a slot as a number of 32 bits, so that these bytes are 0.
  return text[2] === 0 ? undefined : (JSON.parse(text.toString()) as object);
}
