/**
 * Locates and validates the strings of a binary request in its frame. Copies the op to another buffer
 * when it needs strings that are not in the frame: the caller's namespace and principal, or a generated
 * token.
 */
import { LIMITS } from '../../platform/limits.ts';
import { Kind, type Op, OpFlag, SESSION_KEY } from '../../platform/op.ts';
import { copyBytes } from '../bytes.ts';
import type { CallerBytes } from '../caller.ts';
import { FIRING_KEY } from '../firing-checks.ts';
import { Scratch } from '../scratch.ts';
import { makeToken } from '../token.ts';
import {
  checkMetadata,
  checkNameFast,
  checkOwner,
  checkToken,
  packToken,
  UUID_BYTES,
} from '../field-checks.ts';

export const LENGTHS = 'the lengths of the fields do not add up to the size of the request';
const TOKEN_MISSING = 'this op needs a lock token';

/** Computes the offsets of the strings, and validates all of them except the token. */
export function checkStrings(view: DataView, op: Op, end: number): string {
  op.tokenAt = op.keyAt + op.keyLength;
  op.ownerAt = op.tokenAt + op.tokenLength;
  op.metadataAt = op.ownerAt + op.ownerLength;
  if (op.metadataAt + op.metadataLength !== end) return LENGTHS;
  const nameError = checkNameFast(op.bytes, view, op.keyAt, op.keyLength);
  if (nameError !== '') return nameError;
  if (op.ownerLength !== 0) {
    const ownerError = checkOwner(op.bytes, op.ownerAt, op.ownerLength);
    if (ownerError !== '') return ownerError;
  }
  return op.metadataLength === 0 ? '' : checkMetadata(op.bytes, op.metadataAt, op.metadataLength);
}

export function checkLockToken(op: Op): string {
  if (op.tokenLength === 0) return TOKEN_MISSING;
  op.tokenLength = packToken(op.bytes, op.tokenAt, op.tokenLength);
  return checkToken(op.bytes, op.tokenAt, op.tokenLength);
}

const scratch = new Scratch();
const generated = new Uint8Array(UUID_BYTES);

/**
 * Copies the op's strings out of the frame, which has no spare capacity, into a buffer where the
 * namespace, the principal and a token can be added.
 */
export function copyStrings(frame: DataView, op: Op, caller: CallerBytes): void {
  scratch.length = 0;
  scratch.append(caller.prefix);
  const shift = scratch.length - op.keyAt;
  const end = op.sessionLength === 0 ? op.metadataAt + op.metadataLength : op.sessionAt + op.sessionLength;
  scratch.appendPart(frame, op.keyAt, end);
  op.tokenAt += shift;
  op.ownerAt += shift;
  op.metadataAt += shift;
  op.sessionAt += shift;
  setKey(op, caller, op.keyLength + caller.prefix.length);
}

/** Like `copyStrings`, for an op on the session whose id is at `idAt`. Generates an id if `idLength` is 0. */
export function copySession(op: Op, caller: CallerBytes, idAt: number, idLength: number): void {
  scratch.length = 0;
  scratch.append(caller.prefix);
  scratch.appendByte(SESSION_KEY);
  const at = scratch.length;
  scratch.length = copyBytes(op.bytes, idAt, idLength, scratch.bytes, at);
  if (idLength === 0) {
    makeToken(generated, 0);
    scratch.append(generated);
    op.flags |= OpFlag.madeToken;
  }
  const keyLength = scratch.length;
  const ownerAt = scratch.length;
  scratch.length = copyBytes(op.bytes, op.ownerAt, op.ownerLength, scratch.bytes, ownerAt);
  op.ownerAt = ownerAt;
  if (op.kind === Kind.sessionOpen) {
    op.tokenAt = at;
    op.tokenLength = keyLength - at;
  }
  setKey(op, caller, keyLength);
}

function setKey(op: Op, caller: CallerBytes, keyLength: number): void {
  op.bytes = scratch.bytes;
  op.keyAt = 0;
  op.keyLength = keyLength;
  op.namespaceLength = caller.prefix.length;
  op.principalAt = scratch.length;
  op.principalLength = caller.principal.length;
  scratch.append(caller.principal);
}

/** Adds the firing's key, which is still in the frame, to an op whose strings were copied. Returns '' or an error. */
export function copyFiring(frame: DataView, op: Op): string {
  const { firingAt, firingLength } = op;
  if (firingLength > LIMITS.firingKeyBytesMax) return FIRING_KEY;
  op.firingAt = scratch.length;
  scratch.appendPart(frame, firingAt, firingAt + firingLength);
  return '';
}

/** Adds a generated token to an op whose strings were copied. */
export function addGeneratedToken(op: Op): void {
  makeToken(generated, 0);
  addToken(op, generated);
}

/** Adds a token that the client does not know yet to an op whose strings were copied. */
export function addToken(op: Op, token: Uint8Array): void {
  op.tokenAt = scratch.length;
  op.tokenLength = UUID_BYTES;
  op.flags |= OpFlag.madeToken;
  scratch.append(token);
}
