/**
 * A response to a query (queries.ts) that is JSON, in the section that listings use for their page. JSON is fast
 * enough, because users and dashboards send these queries at most every second.
 */
import { Buffer } from 'node:buffer';
import type { GrowingBytes } from '../bytes.ts';
import { OpResponse, Section, writeResponse } from './response.ts';

const response = new OpResponse();

/** Returns the offset of the response. */
export function writeJsonResponse(target: GrowingBytes, id: number, json: string): number {
  response.id = id;
  response.status = 200;
  response.code = 0;
  response.sections = Section.detail;
  response.detailBytes = Buffer.from(json);
  response.detailAt = 0;
  response.detailLength = response.detailBytes.length;
  return writeResponse(target, response);
}

/** Returns undefined for the empty page of a version that doesn't know the query. */
export function readJsonResponse<T>(section: Uint8Array): T | undefined {
  const text = Buffer.from(section.buffer, section.byteOffset, section.length);
  // Unlike JSON, a page has a 0 byte: its count of locks.
  return text.includes(0) ? undefined : (JSON.parse(text.toString()) as T);
}
