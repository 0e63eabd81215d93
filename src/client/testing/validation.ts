/** The checks that the client leaves to the service, so that invalid calls fail in tests too. */
import {
  METADATA_CHARACTERS_MAX,
  NAME_CHARACTERS_MAX,
  OWNER_CHARACTERS_MAX,
  TOKEN_CHARACTERS_MAX,
  TOKEN_CHARACTERS_MIN,
} from '../limits.ts';
import * as Op from '../protocol/ops.ts';
import { ENCODER } from '../protocol/utf8.ts';
import { isOnSession, type MemoryRequest } from './messages.ts';

const TOKEN = new RegExp(`^[\\w.~-]{${TOKEN_CHARACTERS_MIN},${TOKEN_CHARACTERS_MAX}}$`);
/** The binary protocol reads any token of this length as a UUID. */
const UUID_BYTES = 16;
const CONTROL = /\p{Cc}/u;

/** Returns what is wrong with the request, or undefined if it is valid. */
export function problemOf({ op, name, token, params }: MemoryRequest): string | undefined {
  const { owner, metadata, reason, fencingToken } = params;
  if (!isOnSession(op) && (!isLine(name, NAME_CHARACTERS_MAX) || name === '.' || name === '..')) {
    return `A name has 1 to ${NAME_CHARACTERS_MAX} bytes without control characters, and is not "." or "..".`;
  }
  const needsToken =
    op === Op.adopt ||
    op === Op.renew ||
    op === Op.release ||
    op === Op.downgrade ||
    (op === Op.verify && fencingToken === 0);
  const given = params.oldToken || token;
  if (needsToken && !TOKEN.test(given) && bytesOf(given) !== UUID_BYTES) {
    return `A lock token has ${TOKEN_CHARACTERS_MIN} to ${TOKEN_CHARACTERS_MAX} letters, digits, ".", "_", "~" or "-".`;
  }
  if (owner && !isLine(owner, OWNER_CHARACTERS_MAX)) {
    return `owner has at most ${OWNER_CHARACTERS_MAX} bytes without control characters.`;
  }
  if (metadata && (!metadata.startsWith('{') || bytesOf(metadata) > METADATA_CHARACTERS_MAX)) {
    return `metadata is an object of at most ${METADATA_CHARACTERS_MAX} bytes as JSON.`;
  }
  if (op === Op.force && !isLine(reason, OWNER_CHARACTERS_MAX)) {
    return `reason has 1 to ${OWNER_CHARACTERS_MAX} bytes without control characters.`;
  }
  return undefined;
}

export function isLine(text: string, bytesMax: number): boolean {
  return text !== '' && bytesOf(text) <= bytesMax && !CONTROL.test(text);
}

function bytesOf(text: string): number {
  return ENCODER.encode(text).length;
}
