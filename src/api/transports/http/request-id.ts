/** A request's id is the client's `X-Request-Id`, or a number, which becomes a string only for errors and traces. */
import { randomBytes } from 'node:crypto';
import { Phrase, type TextWriter } from '../../../platform/text-writer.ts';

const VALID_ID = /^[\w.~-]{1,64}$/;
/** Tells the numbers of this process from those of others. */
const PREFIX = `${randomBytes(6).toString('base64url')}-`;
const ENCODED_PREFIX = new Phrase(PREFIX);

let requests = 0;

/** @param header '' if the request has none */
export function chooseRequestId(header: string): string | number {
  return header !== '' && VALID_ID.test(header) ? header : requests++;
}

export function requestIdText(id: string | number): string {
  return typeof id === 'string' ? id : `${PREFIX}${id}`;
}

export function writeRequestId(out: TextWriter, id: string | number): void {
  if (typeof id === 'string') return out.ascii(id);
  out.phrase(ENCODED_PREFIX);
  out.number(id);
}
