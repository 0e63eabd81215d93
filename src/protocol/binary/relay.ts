/**
 * A call from a gateway to the front of an owner, with JSON in both directions.
 *
 * The call is an Op of kind list with a two-byte token, and the JSON as its metadata. The response has the form of
 * activity.ts. Versions that don't support such calls return an empty listing page, and close the link if the
 * metadata is longer than that of a lock.
 */
import { Buffer } from 'node:buffer';
import { Kind, Op } from '../../platform/op.ts';

const TOKEN_BYTES = 2;

export function relayedCall(call: object): Op {
  const op = new Op();
  op.kind = Kind.list;
  op.bytes = Buffer.concat([new Uint8Array(TOKEN_BYTES), Buffer.from(JSON.stringify(call))]);
  op.tokenLength = TOKEN_BYTES;
  op.metadataAt = TOKEN_BYTES;
  op.metadataLength = op.bytes.length - TOKEN_BYTES;
  return op;
}

export function isRelayedCall({ kind, tokenLength }: Op): boolean {
  return kind === Kind.list && tokenLength === TOKEN_BYTES;
}

/** Returns the JSON of the call. */
export function readRelayedCall({ bytes, metadataAt, metadataLength }: Op): string {
  return Buffer.from(bytes.buffer, bytes.byteOffset + metadataAt, metadataLength).toString();
}
