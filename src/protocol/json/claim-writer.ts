/** Renders the fields that claim-fields.ts declares as members of a JSON object, without braces. */
import type { ZodObject } from 'zod';
import { Kind, MODE_NAMES } from '../../platform/op.ts';
import type { OpResponse } from '../binary/response.ts';
import type { ClaimField } from '../claim-fields.ts';
import { decodeText, tokenText } from '../field-checks.ts';
import type { JsonRequest } from './request.ts';

/** `request` is needed for the name, the lock token and the session, which a response need not repeat. */
type ClaimWriter = (response: OpResponse, request?: JsonRequest) => string;

/** The value of a field that is not set. An optional field is then left out. */
const UNSET = '""';
const QUOTED_MODES = MODE_NAMES.map((name) => `"${name}"`);

/** The first field of `schema` must be a required one. */
export function claimWriter(schema: ZodObject): ClaimWriter {
  const members = Object.entries(schema.shape).map(([field, type], i) => ({
    field: field as ClaimField,
    prefix: `${i === 0 ? '' : ','}"${field}":`,
    isRequired: !type.safeParse(undefined).success,
  }));
  return (response, request) => {
    let text = '';
    for (const { field, prefix, isRequired } of members) {
      const value = jsonOf(field, response, request);
      if (isRequired || value !== UNSET) text = text + prefix + value;
    }
    return text;
  };
}

function jsonOf(field: ClaimField, response: OpResponse, request: JsonRequest | undefined): string {
  switch (field) {
    case 'name':
      return request!.quotedName;
    case 'lockToken':
      return `"${request!.lockToken}"`;
    case 'fencingToken':
      return `${response.fencingToken}`;
    case 'mode':
      return QUOTED_MODES[response.mode];
    case 'limit':
      return response.limit === 0 ? UNSET : `${response.limit}`;
    case 'permits':
      return response.permits === 1 ? UNSET : `${response.permits}`;
    case 'owner':
      if (response.ownerLength === 0) return UNSET;
      return JSON.stringify(decodeText(response.ownerBytes, response.ownerAt, response.ownerLength));
    case 'sessionId':
      if (isOnSession(request!)) return `"${request!.sessionId}"`;
      if (response.sessionLength === 0) return UNSET;
      return `"${tokenText(response.sessionBytes, response.sessionAt, response.sessionLength)}"`;
    case 'ttlMs':
      return `${response.ttlMs}`;
    case 'expiresInMs':
      return `${response.expiresInMs}`;
    case 'waitedMs':
      return `${response.waitedMs}`;
    case 'metadata':
      // Up to 0.13.0, binary clients could store metadata that begins with U+FEFF, which is not valid inside JSON.
      return (
        decodeText(response.metadataBytes, response.metadataAt, response.metadataLength).trimStart() || UNSET
      );
  }
}

function isOnSession({ kind }: JsonRequest): boolean {
  return kind === Kind.sessionOpen || kind === Kind.sessionRenew || kind === Kind.sessionGet;
}
