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

export function readActivity({ detailBytes, detailAt, detailLength }: OpResponse): object {
  const text = Buffer.from(detailBytes.buffer, detailBytes.byteOffset + detailAt, detailLength);
  return JSON.parse(text.toString()) as object;
}
