/**
 * Validates JSON requests from HTTP bodies, batch items and WebSocket frames, and fills an `Op` with
 * them. The checks are hand-written because they run for every JSON request, and because each error
 * must point to its field (`errors` in docs/reference/api.md).
 */
import type { Problem } from '../../platform/errors.ts';
import { LIMITS } from '../../platform/limits.ts';
import { Kind, KindFlag, Op, OpFlag, SESSION_KEY } from '../../platform/op.ts';
import {
  type AcquireOption,
  dropDefaultPermits,
  findOptionConflict,
  OPTIONS_BY_NAME,
} from '../acquire-options.ts';
import { ANONYMOUS, type CallerBytes } from '../caller.ts';
import { fieldRejection, type Fields, type FieldSource } from './fields.ts';
import { checkFiringKey, findFiringConflict } from '../firing-checks.ts';
import { type JsonScan, ScannedText } from './scan.ts';
import type { KeyedTokens } from '../keyed-token.ts';
import type { QueryOf } from '../openapi/routes.ts';
import { Scratch } from '../scratch.ts';
import { makeToken } from '../token.ts';
import {
  checkIdempotencyKey,
  checkMetadata,
  checkName,
  checkNewToken,
  checkOwner,
  checkReason,
  checkSessionId,
  checkToken,
  isSessionKind,
  needsLockToken,
  readQuotedString,
  tokenText,
  UUID_BYTES,
} from '../field-checks.ts';

const RETURNS_CLAIM = (1 << Kind.acquire) | (1 << Kind.renew) | (1 << Kind.downgrade) | (1 << Kind.adopt);

/** The part of a JSON request that its response needs. */
export interface JsonRequest {
  readonly kind: number;
  /** The name of the lock as a JSON string, with quotes; '' for ops on sessions. */
  readonly quotedName: string;
  /** '' for ops without a token. For an acquire, this may be a token that the front generated. */
  readonly lockToken: string;
  /**
   * Whether the front generated the token for this request alone. The client learns it only from the
   * response, so a retry cannot find the claim.
   */
  readonly madeToken: boolean;
  /** Set only for ops on sessions. May be an id that the front generated. */
  readonly sessionId: string;
}

/**
 * Not an object literal: if most of those survive one collection, as in a burst, V8 allocates all later ones in the
 * old generation. Each then keeps its strings alive until a full collection.
 */
class BuiltRequest implements JsonRequest {
  readonly kind: number;
  readonly quotedName: string;
  readonly lockToken: string;
  readonly madeToken: boolean;
  readonly sessionId: string;

  constructor(builder: OpBuilder) {
    this.kind = builder.op.kind;
    this.quotedName = builder.quotedName;
    this.lockToken = builder.lockToken;
    this.madeToken = builder.madeToken;
    this.sessionId = builder.sessionId;
  }
}

/**
 * Fills one Op, which is reused for each request; `problems` is empty if the request is
 * valid.
 *
 * Call `begin`, then the methods for the path, headers and query (nameBytes, session,
 * token, idempotencyKey, force), then `fields`, then `end`.
 *
 * The caller must set `attempt` for watches and for acquires with waitMs.
 */
export class OpBuilder {
  readonly op = new Op();
  problems: Problem[] = [];
  quotedName = '';
  lockToken = '';
  sessionId = '';
  madeToken = false;
  private readonly scratch = new Scratch();
  private pointer = '';
  private caller: CallerBytes = ANONYMOUS;
  private idempotencyKeyAt = 0;
  private idempotencyKeyLength = 0;
  private idempotencyKeyPointer = '';
  /** Number of problems when this op began. */
  private before = 0;

  /** Begins an op and keeps earlier problems. `pointer` is the JSON pointer of the object with its fields. */
  begin(kind: number, pointer: string, caller: CallerBytes): void {
    const { op } = this;
    op.clear();
    op.keepMs = 0;
    op.bytes = this.scratch.bytes;
    op.kind = kind;
    op.flags = RETURNS_CLAIM & (1 << kind) ? OpFlag.full : 0;
    this.quotedName = '';
    this.lockToken = '';
    this.sessionId = '';
    this.madeToken = false;
    this.idempotencyKeyLength = 0;
    this.scratch.length = 0;
    this.pointer = pointer;
    this.caller = caller;
    this.before = this.problems.length;
    op.principalAt = 0;
    op.principalLength = caller.principal.length;
    this.scratch.append(caller.principal);
  }

  clear(): void {
    if (this.problems.length > 0) this.problems = [];
  }

  /** Sets the name from bytes, as in a path. */
  nameBytes(name: Uint8Array, pointer: string): void {
    const error = checkName(name, 0, name.length);
    if (error !== '') return this.problem(pointer, error);
    const keyAt = this.scratch.length;
    this.scratch.append(this.caller.prefix);
    const at = this.scratch.length;
    this.scratch.append(name);
    this.setKey(keyAt);
    this.quotedName = JSON.stringify(this.scratch.bytes.toString('utf8', at, this.scratch.length));
  }

  /** Like `nameBytes`, for a name of printable ASCII that needs no escapes in JSON. */
  nameText(name: string, pointer: string): void {
    if (name.length > LIMITS.nameBytesMax) return this.nameBytes(Buffer.from(name, 'latin1'), pointer);
    const keyAt = this.scratch.length;
    this.scratch.append(this.caller.prefix);
    const at = this.scratch.length;
    this.scratch.appendAscii(name);
    const error = checkName(this.scratch.bytes, at, name.length);
    if (error !== '') return this.problem(pointer, error);
    this.setKey(keyAt);
    this.quotedName = `"${name}"`;
  }

  /** Sets the lock token. `pointer` says where it comes from. */
  token(value: unknown, pointer: string): void {
    const at = this.scratch.length;
    const length = this.scratch.putToken(value);
    const error = checkToken(this.scratch.bytes, at, length);
    if (error !== '') return this.problem(pointer, error);
    this.op.tokenAt = at;
    this.op.tokenLength = length;
    this.lockToken = value as string;
  }

  /** Sets the session that a session op applies to. */
  session(value: unknown, pointer: string): void {
    const keyAt = this.beginSessionKey();
    const at = this.scratch.length;
    const length = this.scratch.putToken(value);
    const error = checkSessionId(this.scratch.bytes, at, length);
    if (error !== '') return this.problem(pointer, error);
    this.sessionId = value as string;
    this.setKey(keyAt);
  }

  /** Sets the Idempotency-Key from its header. */
  idempotencyKeyHeader(value: string): void {
    const key = readQuotedString(value);
    const pointer = 'header/Idempotency-Key';
    if (key === undefined) this.problem(pointer, 'must be a quoted string: "…"');
    else this.idempotencyKey(key, pointer);
  }

  /** Sets the mark of a standby from its header. */
  standbyHeader(value: string): void {
    if (value === 'true') this.op.isStandby = true;
    else if (value !== 'false') this.problem('header/Holdfast-Standby', 'must be true or false');
  }

  /** Sets the query parameters of a forced release; at least one of them is given. */
  force({ force, reason, fencingToken }: QueryOf<'releaseLock'>): void {
    if (force === undefined) this.problem('query/force', 'must be true');
    this.reason(reason, 'query/reason');
    this.op.wantedFencingToken = fencingToken ?? 0;
  }

  /** Sets what a release reports about its firing. */
  outcome(value: unknown, pointer: string): void {
    if (value === 'succeeded' || value === 'failed') this.op.set(KindFlag[value]);
    else this.problem(pointer, 'must be succeeded or failed');
  }

  /** Reads all fields except those in `skip`, which the caller has read. */
  fields(fields: Fields, source: FieldSource, skip: readonly string[]): void {
    for (const field of Object.keys(fields)) {
      if (skip.includes(field)) continue;
      const rejection = fieldRejection(this.op.kind, source, field);
      if (rejection !== '') this.problem(this.at(field), rejection);
      else this.field(field, fields[field]);
    }
  }

  /**
   * Fills in the `i`th request of a scanned frame, which is known to be complete and valid. The name
   * and the client's token are not converted to strings.
   */
  scanned(scan: JsonScan, i: number, caller: CallerBytes): void {
    this.begin(scan.kind(i), '', caller);
    const { op, scratch } = this;
    const keyAt = scratch.length;
    scratch.append(caller.prefix);
    scratch.appendPart(scan.view, scan.from(i, ScannedText.name), scan.to(i, ScannedText.name));
    this.setKey(keyAt);
    this.scannedFields(scan, i);
    if (op.tokenLength !== 0 || op.kind !== Kind.acquire) return;
    this.addGeneratedToken();
    op.flags |= OpFlag.madeToken;
  }

  /** Fills in the fields of an HTTP body that was scanned. */
  scannedBody(scan: JsonScan): void {
    const { op } = this;
    this.scannedFields(scan, 0);
    if (scan.tokenLength(0) !== 0) this.lockToken = tokenText(this.scratch.bytes, op.tokenAt, op.tokenLength);
  }

  /**
   * Finishes the op: checks for missing and mutually exclusive fields, and adds generated tokens.
   * @param keyedTokens derives tokens from Idempotency-Keys, which are rejected if it is missing
   */
  end(keyedTokens?: KeyedTokens): void {
    const { op } = this;
    if (this.problems.length > this.before) return;
    if (isSessionKind(op.kind)) return this.endSession();
    if (op.keyLength === 0) this.problem(this.at('name'), 'missing: the name of the lock');
    else if (op.kind === Kind.acquire) this.endAcquire(keyedTokens);
    else if (op.kind === Kind.verify) {
      if ((op.wantedFencingToken !== 0) === (op.tokenLength !== 0)) {
        this.problem(this.at('fencingToken'), 'give either fencingToken or lockToken, not both');
      }
    } else if (op.kind === Kind.force && op.metadataLength === 0) {
      this.problem(this.at('reason'), 'missing: why the lock is released by force');
    } else if ((op.kind === Kind.jobReset || op.kind === Kind.jobSkip) && !op.hasFiring) {
      this.problem(this.at('key'), 'missing: the key of the firing');
    } else if (op.isCachedRead && op.has(KindFlag.waiters)) {
      // The cache does not store waiters, and a strong read always satisfies a cached one.
      op.set(KindFlag.cached, false);
    } else if (needsLockToken(op.kind) && op.tokenLength === 0) {
      this.problem(this.at('lockToken'), 'missing: the lock token of the claim');
    } else if (op.kind === Kind.adopt) this.endAdopt();
  }

  /** The part of the request that its response needs. */
  request(): JsonRequest {
    return new BuiltRequest(this);
  }

  problem(pointer: string, detail: string): void {
    if (this.problems.length < LIMITS.problemsMax) this.problems.push({ pointer, detail });
  }

  private scannedFields(scan: JsonScan, i: number): void {
    const { op, scratch } = this;
    const { token, owner } = ScannedText;
    const tokenAt = scan.from(i, token);
    if (tokenAt !== 0) {
      op.tokenAt = scratch.length;
      op.tokenLength = scan.tokenLength(i);
      scratch.appendPart(scan.view, tokenAt, tokenAt + op.tokenLength);
    }
    scan.copyNumbers(i, op);
    op.ownerAt = scratch.length;
    op.ownerLength = scan.to(i, owner) - scan.from(i, owner);
    if (op.ownerLength !== 0) scratch.appendPart(scan.view, scan.from(i, owner), scan.to(i, owner));
  }

  private endAcquire(keyedTokens: KeyedTokens | undefined): void {
    const { op } = this;
    const conflict = findOptionConflict(op);
    if (conflict !== undefined) this.problem(this.at(conflict.name), conflict.detail);
    dropDefaultPermits(op);
    if (op.hasFiring) {
      const detail = findFiringConflict(op);
      if (detail !== '') this.problem(this.at('firing'), detail);
    } else if (op.keepMs !== 0) this.problem(this.at('keepMs'), 'only a firing can have keepMs');
    if (op.sessionLength !== 0 && op.ttlMs !== 0) {
      this.problem(this.at('ttlMs'), 'a claim in a session lasts as long as the session and has no ttlMs');
    }
    if (this.idempotencyKeyLength !== 0) this.useIdempotencyKey(keyedTokens);
    else if (op.tokenLength === 0) this.addGeneratedToken();
  }

  /** The response names the claim by its new token. */
  private endAdopt(): void {
    const { op } = this;
    const error = op.ownerLength === 0 ? 'missing: the new lock token of the claim' : checkNewToken(op);
    if (error !== '') this.problem(this.at('newLockToken'), error);
    else this.lockToken = tokenText(op.bytes, op.ownerAt, op.ownerLength);
  }

  private newToken(value: unknown, pointer: string): void {
    const at = this.scratch.length;
    const length = this.scratch.putToken(value);
    const error = checkToken(this.scratch.bytes, at, length);
    if (error !== '') return this.problem(pointer, error);
    this.op.ownerAt = at;
    this.op.ownerLength = length;
  }

  private useIdempotencyKey(keyedTokens: KeyedTokens | undefined): void {
    const { op } = this;
    const { bytes } = this.scratch;
    const pointer = this.idempotencyKeyPointer;
    if (op.tokenLength !== 0)
      return this.problem(pointer, 'give either lockToken or an Idempotency-Key, not both');
    if (keyedTokens === undefined)
      return this.problem(pointer, 'this process does not support Idempotency-Keys');
    const key = bytes.subarray(op.keyAt, op.keyAt + op.keyLength);
    const from = this.idempotencyKeyAt;
    const idempotencyKey = bytes.subarray(from, from + this.idempotencyKeyLength);
    this.addToken(keyedTokens.token(this.caller.principal, key, idempotencyKey));
    op.set(KindFlag.keyed);
  }

  private endSession(): void {
    const { op } = this;
    const isOpen = op.kind === Kind.sessionOpen;
    if (op.keyLength === 0) {
      if (!isOpen) return this.problem(this.at('sessionId'), 'missing: the id of the session');
      const keyAt = this.beginSessionKey();
      makeToken(generated, 0);
      this.sessionId = tokenText(generated, 0, UUID_BYTES);
      this.scratch.append(generated);
      this.setKey(keyAt);
    }
    if (!isOpen) return;
    op.tokenAt = op.keyAt + op.namespaceLength + 1;
    op.tokenLength = op.keyAt + op.keyLength - op.tokenAt;
  }

  private field(field: string, value: unknown): void {
    const pointer = `${this.pointer}/${field}`;
    switch (field) {
      case 'name':
        return this.name(value, pointer);
      case 'lockToken':
        return this.token(value, pointer);
      case 'newLockToken':
        return this.newToken(value, pointer);
      case 'sessionId':
        return isSessionKind(this.op.kind)
          ? this.session(value, pointer)
          : this.sessionOfClaim(value, pointer);
      case 'idempotencyKey':
        return this.idempotencyKey(value, pointer);
      case 'ttlMs':
        return this.ttl(value, pointer);
      case 'owner':
        return this.owner(value, pointer);
      case 'metadata':
        return this.metadata(value, pointer);
      case 'reason':
        return this.reason(value, pointer);
      case 'fencingToken':
        return this.fencingToken(value, pointer);
      case 'firing':
      case 'key':
        return this.firing(value, pointer);
      case 'keepMs':
        return this.keep(value, pointer);
      case 'outcome':
        return this.outcome(value, pointer);
      case 'consistency':
        if (value === 'cached') this.op.set(KindFlag.cached);
        else if (value !== 'strong') this.problem(pointer, 'must be strong or cached');
        return;
      case 'standby':
      case 'early':
        if (typeof value === 'boolean') this.op[field === 'early' ? 'isEarly' : 'isStandby'] = value;
        else this.problem(pointer, 'must be true or false');
        return;
      case 'waiters':
      case 'sentOnce':
        if (value === true) this.op.set(KindFlag[field]);
        else if (value !== false) this.problem(pointer, 'must be true or false');
        return;
      default:
        return this.option(OPTIONS_BY_NAME.get(field)!, value, pointer);
    }
  }

  private option({ name, min, max, names }: AcquireOption, value: unknown, pointer: string): void {
    if (names !== undefined) {
      const index = names.indexOf(value as string);
      if (index < 0) this.problem(pointer, `must be one of ${names.join(', ')}`);
      else this.op[name] = index;
      return;
    }
    const error = checkInteger(name, value, min, max);
    if (error !== '') this.problem(pointer, error);
    else this.op[name] = value as number;
  }

  /** Sets the session that an acquired claim will belong to. */
  private sessionOfClaim(value: unknown, pointer: string): void {
    const at = this.scratch.length;
    const length = this.scratch.putToken(value);
    const error = checkSessionId(this.scratch.bytes, at, length);
    if (error !== '') return this.problem(pointer, error);
    this.op.sessionAt = at;
    this.op.sessionLength = length;
  }

  private idempotencyKey(value: unknown, pointer: string): void {
    const at = this.scratch.length;
    const length = this.scratch.put(value, LIMITS.idempotencyKeyBytesMax);
    const error = checkIdempotencyKey(this.scratch.bytes, at, length);
    if (error !== '') return this.problem(pointer, error);
    this.idempotencyKeyAt = at;
    this.idempotencyKeyLength = length;
    this.idempotencyKeyPointer = pointer;
  }

  private name(value: unknown, pointer: string): void {
    const keyAt = this.scratch.length;
    this.scratch.append(this.caller.prefix);
    const at = this.scratch.length;
    const length = this.scratch.put(value, LIMITS.nameBytesMax);
    const error = checkName(this.scratch.bytes, at, Math.max(0, length));
    if (error !== '') return this.problem(pointer, error);
    this.setKey(keyAt);
    this.quotedName = JSON.stringify(value);
  }

  private ttl(value: unknown, pointer: string): void {
    const error = checkInteger('ttlMs', value, LIMITS.ttlMsMin, LIMITS.ttlMsMax);
    if (error !== '') this.problem(pointer, error);
    else this.op.ttlMs = value as number;
  }

  private firing(value: unknown, pointer: string): void {
    const at = this.scratch.length;
    const length = this.scratch.put(value, LIMITS.firingKeyBytesMax);
    const error = checkFiringKey(this.scratch.bytes, at, length);
    if (error !== '') this.problem(pointer, error);
    else this.op.setFiring(at, length, this.op.keepMs);
  }

  private keep(value: unknown, pointer: string): void {
    const error = checkInteger('keepMs', value, LIMITS.ttlMsMin, LIMITS.ttlMsMax);
    if (error !== '') this.problem(pointer, error);
    else this.op.keepMs = value as number;
  }

  private owner(value: unknown, pointer: string): void {
    const at = this.scratch.length;
    const length = this.scratch.put(value, LIMITS.ownerBytesMax);
    const error = checkOwner(this.scratch.bytes, at, length < 0 ? LIMITS.ownerBytesMax + 1 : length);
    if (error !== '') return this.problem(pointer, error);
    // An adopt has its new token in the place of the owner.
    if (this.op.kind === Kind.adopt) {
      this.op.metadataAt = at;
      this.op.metadataLength = length;
    } else {
      this.op.ownerAt = at;
      this.op.ownerLength = length;
    }
  }

  private metadata(value: unknown, pointer: string): void {
    const at = this.scratch.length;
    const length = this.scratch.put(objectJson(value), LIMITS.metadataBytesMax);
    const error = checkMetadata(this.scratch.bytes, at, length < 0 ? LIMITS.metadataBytesMax + 1 : length);
    if (error !== '') return this.problem(pointer, error);
    this.op.metadataAt = at;
    this.op.metadataLength = length;
  }

  private reason(value: unknown, pointer: string): void {
    const at = this.scratch.length;
    const length = this.scratch.put(value, LIMITS.reasonBytesMax);
    const error = checkReason(this.scratch.bytes, at, length);
    if (error !== '') return this.problem(pointer, error);
    this.op.metadataAt = at;
    this.op.metadataLength = length;
  }

  private fencingToken(value: unknown, pointer: string): void {
    if (!Number.isSafeInteger(value) || (value as number) < 1) {
      this.problem(pointer, 'must be an integer from 1 to 2^53 - 1');
    } else this.op.wantedFencingToken = value as number;
  }

  private addGeneratedToken(): void {
    makeToken(generated, 0);
    this.addToken(generated);
    this.madeToken = true;
  }

  private addToken(token: Uint8Array): void {
    const { op } = this;
    op.tokenAt = this.scratch.length;
    op.tokenLength = UUID_BYTES;
    this.scratch.append(token);
    this.lockToken = tokenText(this.scratch.bytes, op.tokenAt, UUID_BYTES);
  }

  private beginSessionKey(): number {
    const keyAt = this.scratch.length;
    this.scratch.append(this.caller.prefix);
    this.scratch.appendByte(SESSION_KEY);
    return keyAt;
  }

  /** Makes everything since `keyAt` the key of the op. */
  private setKey(keyAt: number): void {
    const { op } = this;
    op.keyAt = keyAt;
    op.keyLength = this.scratch.length - keyAt;
    op.namespaceLength = this.caller.prefix.length;
  }

  private at(field: string): string {
    return `${this.pointer}/${escapePointer(field)}`;
  }
}

function checkInteger(field: string, value: unknown, min: number, max: number): string {
  if (typeof value !== 'number') return `${field} must be a number, not ${describe(value)}`;
  if (Number.isInteger(value) && value >= min && value <= max) return '';
  return `${field} must be an integer from ${min} to ${max}, not ${value}`;
}

/** Describes a JSON value for an error message. Names the type, because "30000" looks like a number. */
function describe(value: unknown): string {
  if (typeof value === 'string') return `the string ${JSON.stringify(value.slice(0, 40))}`;
  if (typeof value !== 'object' || value === null) return String(value);
  return Array.isArray(value) ? 'an array' : 'an object';
}

const generated = new Uint8Array(UUID_BYTES);

/** Serializes an object. Returns undefined for other values, and if the nesting is too deep to serialize. */
function objectJson(value: unknown): string | undefined {
  if (typeof value !== 'object' || value === null || Array.isArray(value)) return undefined;
  try {
    return JSON.stringify(value);
  } catch {
    return undefined;
  }
}

/** Escapes a field name for a JSON pointer (RFC 6901) and shortens it. */
export function escapePointer(field: string): string {
  return field.slice(0, 64).replaceAll('~', '~0').replaceAll('/', '~1');
}
