/** Builds ops for a worker from plain objects, and converts responses to plain objects. */
import { codeOfWire } from '../../src/platform/errors.ts';
import { MODE_NAMES, type Op } from '../../src/platform/op.ts';
import { type OpResponse, readClaimEntry, Section } from '../../src/protocol/binary/response.ts';
import { readForced } from '../../src/protocol/binary/trailers.ts';
import type { ByteSource } from '../../src/protocol/bytes.ts';
import { hashBytes } from '../../src/storage/slots/hash.ts';
import { opOf, type OpWords } from '../lock/op-words.ts';

/** Use each `name` with only one slot. */
export type WorkerOp = OpWords & { readonly slot: number };

export interface ParsedHolder {
  readonly owner: string;
  readonly fencingToken: number;
  readonly expiresInMs: number;
}

/**
 * A response of any kind. If a section is missing, its fields still have the values of an earlier
 * response.
 */
export interface ParsedResponse {
  readonly id: number;
  readonly connection: number;
  readonly status: number;
  readonly code: string;
  readonly sections: readonly string[];
  readonly fencingToken: number;
  readonly expiresInMs: number;
  readonly ttlMs: number;
  readonly waitedMs: number;
  readonly queueLength: number;
  readonly retryAfterMs: number;
  readonly revision: number;
  readonly mode: string;
  readonly limit: number;
  readonly owner: string;
  readonly token: string;
  readonly session: string;
  readonly detail: string;
  readonly places: readonly ParsedHolder[];
  /** From the renewal of stubs. */
  readonly forced: readonly number[] | undefined;
  readonly at: number;
}

/** Builds the op as it is in a batch. The audit of the store identifies locks by their hash. */
export function opOfWords(words: WorkerOp): Op {
  const op = opOf(words);
  op.slot = words.slot;
  // In a listing, this field contains the shard.
  op.hash = words.kind === 'list' ? 0 : hashBytes(op.bytes, op.keyAt, op.keyLength, { k0: 1, k1: 2 });
  return op;
}

/** Converts `response`, which was just read from `source`, to a plain object. */
export function parseResponse(
  source: ByteSource,
  response: OpResponse,
  connection: number,
  at: number,
): ParsedResponse {
  const { sections } = response;
  const text = (bytes: Uint8Array, from: number, length: number): string =>
    Buffer.from(bytes.subarray(from, from + length)).toString('latin1');
  const names = Object.entries(Section).filter(([, bit]) => (sections & bit) !== 0);
  const said = {
    id: response.id,
    connection,
    status: response.status,
    code: response.code === 0 ? '' : (codeOfWire(response.code) ?? String(response.code)),
    sections: names.map(([name]) => name),
    fencingToken: response.fencingToken,
    expiresInMs: response.expiresInMs,
    ttlMs: response.ttlMs,
    waitedMs: response.waitedMs,
    queueLength: response.queueLength,
    retryAfterMs: response.retryAfterMs,
    revision: response.revision,
    mode: MODE_NAMES[response.mode],
    limit: response.limit,
    owner: text(response.ownerBytes, response.ownerAt, response.ownerLength),
    token: sections & Section.token ? text(response.tokenBytes, response.tokenAt, response.tokenLength) : '',
    session:
      sections & Section.labels
        ? text(response.sessionBytes, response.sessionAt, response.sessionLength)
        : '',
    detail:
      sections & Section.detail ? text(response.detailBytes, response.detailAt, response.detailLength) : '',
  };
  const places: ParsedHolder[] = [];
  const isState = (sections & Section.state) !== 0;
  for (let next = response.entriesAt, i = 0; isState && i < response.holderCount; i++) {
    next = readClaimEntry(source, next, source.length, response);
    const owner = text(response.ownerBytes, response.ownerAt, response.ownerLength);
    places.push({ owner, fencingToken: response.fencingToken, expiresInMs: response.expiresInMs });
  }
  return { ...said, places, forced: readForced(source, response), at };
}
