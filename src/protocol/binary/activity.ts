/** The response of another process's front to a query (queries.ts): the JSON of its activity, or of a relayed call. */
import { Buffer } from 'node:buffer';
import { OpResponse, Section, writeResponse, type ResponseBytes } from './response.ts';

const response = new OpResponse();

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
