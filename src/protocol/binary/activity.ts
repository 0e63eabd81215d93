/**
 * The question what another process has done, for the sums of the cluster. The front of that
 * process answers it itself, with the JSON of its `GET /v1/activity`.
 *
 * The question is an Op of kind list with a token of one byte, which ordinary listings don't
 * have. Versions that don't know it answer with an empty page of a listing (page.ts).
 */
import { Buffer } from 'node:buffer';
import { Kind, Op } from '../../platform/op.ts';
import { Answer, Section, writeAnswer, type AnswerBytes } from './response.ts';

const answer = new Answer();

export function activityQuestion(): Op {
  const op = new Op();
  op.kind = Kind.list;
  op.bytes = new Uint8Array(1);
  op.tokenLength = 1;
  return op;
}

export function isActivityQuestion({ kind, tokenLength }: Op): boolean {
  return kind === Kind.list && tokenLength === 1;
}

export function writeActivity(target: AnswerBytes, id: number, activity: string): void {
  answer.id = id;
  answer.status = 200;
  answer.code = 0;
  answer.sections = Section.detail;
  answer.detailBytes = Buffer.from(activity);
  answer.detailAt = 0;
  answer.detailLength = answer.detailBytes.length;
  writeAnswer(target, answer);
}

/** undefined: the process is of a version that doesn't know the question. */
export function readActivity({ detailBytes, detailAt, detailLength }: Answer): object | undefined {
  const text = Buffer.from(detailBytes.buffer, detailBytes.byteOffset + detailAt, detailLength);
  // A page of a listing begins with a slot as a number of 32 bits, so that these bytes are 0.
  return text[2] === 0 ? undefined : (JSON.parse(text.toString()) as object);
}
