/**
 * A request as the client sends it, and the response as the client reads it. Also
 * converts both from and to the bytes of src/.
 */
import { Buffer } from 'node:buffer';
import { CODES, codeOfWire, type ErrorCode } from '../../../src/platform/errors.ts';
import { Kind, KindFlag, Mode, type Op, OpFlag, SESSION_KEY } from '../../../src/platform/op.ts';
import {
  CONFIRMED_STATUS,
  OpResponse,
  type ResponseBytes,
  readResponse,
  readClaimEntry,
  Section,
} from '../../../src/protocol/binary/response.ts';
import { decodeText } from '../../../src/protocol/field-checks.ts';
import {
  type EventRecord,
  type OpName,
  type SessionOpName,
  type Shown,
  SIDE_PREFIX,
  type Target,
} from '../checks/history.ts';

export interface Request extends Target {
  readonly client: string;
  readonly op: OpName | SessionOpName;
  /** The name of the lock; '' in a request about a session. */
  readonly name: string;
  readonly token: string;
  readonly owner: string;
  readonly fencingToken: number;
  /** 0: the default TTL. */
  readonly ttlMs: number;
  readonly flags: number;
  /** JSON, or '' for none. */
  readonly metadata: string;
  readonly isEarly?: boolean;
  readonly firing?: string;
  /** 0: none. */
  readonly keepMs?: number;
  readonly outcome?: 'succeeded' | 'failed' | undefined;
}

export interface Reply {
  readonly status: number;
  readonly code: ErrorCode | '';
  /** The response is about a claim that the client holds. */
  readonly isClaim: boolean;
  readonly fencingToken: number;
  readonly waitedMs: number;
  readonly expiresInMs: number;
  readonly yes: boolean;
  readonly holders: readonly Shown[];
  /** The position in the queue. For a forced release: the number of ended claims. */
  readonly queueLength: number;
  /** The explanation of an error; '' for none. */
  readonly detail: string;
}

const KINDS: Readonly<Record<OpName | SessionOpName, number>> = {
  acquire: Kind.acquire,
  renew: Kind.renew,
  downgrade: Kind.downgrade,
  release: Kind.release,
  get: Kind.get,
  verify: Kind.verify,
  force: Kind.force,
  open: Kind.sessionOpen,
  keepalive: Kind.sessionRenew,
  end: Kind.sessionEnd,
};
const UUID = /^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$/;

/** The principal of the requests for the side load's locks. */
export const SIDE_PRINCIPAL = 'side';

const response = new OpResponse();

/** About half of all claims ask for events. */
export function wantsEvents(token: string): boolean {
  return token.charCodeAt(token.length - 1) % 2 === 0;
}

/**
 * Sets all fields of the op that the client chooses, without a codec.
 * @param bytesOf converts tokens and session ids; by default to their stored form
 */
export function fillOp(op: Op, request: Request, bytesOf = tokenBytes): Op {
  const session = bytesOf(request.session);
  const isLock = request.name !== '';
  const key = isLock ? Buffer.from(request.name) : Buffer.from([SESSION_KEY, ...session]);
  const token = bytesOf(request.token);
  const owner = Buffer.from(request.op === 'acquire' || request.op === 'open' ? request.owner : '');
  const metadata = Buffer.from(request.metadata);
  const principal = Buffer.from(request.name.startsWith(SIDE_PREFIX) ? SIDE_PRINCIPAL : '');
  op.makePlain();
  const firing = Buffer.from(request.firing ?? '');
  op.bytes = Buffer.concat([key, token, owner, metadata, session, principal, firing]);
  op.kind = KINDS[request.op];
  op.flags = request.flags & OpFlag.full;
  // Only for tokens that a server could have created, and only in ops in which servers create them.
  if (request.op === 'acquire' && token.length === 16) op.flags |= request.flags & OpFlag.madeToken;
  // One UUID in eight stands for a token that was derived from an idempotency key.
  if (request.op === 'acquire' && token.length === 16 && token[0] < 32) op.flags |= KindFlag.keyed.bit;
  if (request.op === 'release') op.flags |= request.flags & KindFlag.sentOnce.bit;
  if (request.op === 'get') op.flags |= request.flags & KindFlag.cached.bit;
  op.keyAt = 0;
  op.keyLength = key.length;
  op.tokenAt = key.length;
  op.tokenLength = token.length;
  op.ownerAt = op.tokenAt + token.length;
  op.ownerLength = owner.length;
  op.metadataAt = op.ownerAt + owner.length;
  op.metadataLength = metadata.length;
  op.ttlMs = request.ttlMs;
  op.argument = request.fencingToken;
  if (request.isEarly) op.isEarly = true;
  op.mode = Mode[request.mode];
  op.limit = request.limit;
  op.permits = request.permits === 1 ? 0 : request.permits;
  op.waitMs = request.waitMs;
  op.lockDelayMs = request.lockDelayMs;
  op.sessionAt = op.metadataAt + metadata.length;
  op.sessionLength = isLock ? session.length : 0;
  op.principalAt = op.sessionAt + session.length;
  op.principalLength = principal.length;
  if (firing.length > 0) op.setFiring(op.principalAt + principal.length, firing.length, request.keepMs ?? 0);
  if (request.outcome !== undefined) op.set(KindFlag[request.outcome]);
  return op;
}

export function readEvent(source: ResponseBytes, at: number): Omit<EventRecord, 'at'> {
  readResponse(source, at, response);
  const { status, sections, tokenAt, tokenLength } = response;
  const token =
    sections & Section.token
      ? Buffer.from(source.bytes.subarray(tokenAt, tokenAt + tokenLength)).toString('hex')
      : '';
  return { status, token, name: decodeText(response.detailBytes, response.detailAt, response.detailLength) };
}

/** Reads the response at `at`. */
export function readReply(source: ResponseBytes, at: number): Reply {
  readResponse(source, at, response);
  const { sections } = response;
  const holders = readHolders(source);
  const isClaim = (sections & Section.claim) !== 0;
  const timed = (sections & (Section.claim | Section.verdict)) !== 0;
  const code = response.code === 0 ? '' : (codeOfWire(response.code) ?? 'internal');
  return {
    // As a socket sends it.
    status: response.status === CONFIRMED_STATUS ? 204 : response.status,
    code,
    isClaim,
    fencingToken: timed ? response.fencingToken : 0,
    waitedMs: isClaim ? response.waitedMs : 0,
    expiresInMs: timed ? response.expiresInMs : 0,
    yes: (sections & Section.verdict) !== 0 ? response.current : holders.length > 0,
    holders,
    queueLength: sections & Section.queue ? response.queueLength : 0,
    detail:
      code !== '' && sections & Section.detail
        ? decodeText(response.detailBytes, response.detailAt, response.detailLength)
        : '',
  };
}

function readHolders(source: ResponseBytes): Shown[] {
  if (response.sections & Section.holder) return [shown()];
  const holders: Shown[] = [];
  const count = response.sections & Section.state ? response.holderCount : 0;
  for (let i = 0, next = response.entriesAt; i < count; i++) {
    next = readClaimEntry(source, next, source.length, response);
    holders.push(shown());
  }
  return holders;
}

function shown(): Shown {
  const { ownerBytes, ownerAt, ownerLength, fencingToken } = response;
  return { owner: Buffer.from(ownerBytes.subarray(ownerAt, ownerAt + ownerLength)).toString(), fencingToken };
}

export function rejection(code: ErrorCode): Reply {
  const { status } = CODES[code];
  const times = { fencingToken: 0, waitedMs: 0, expiresInMs: 0 };
  return { status, code, isClaim: false, ...times, yes: false, holders: [], queueLength: 0, detail: '' };
}

/** A UUID is sent as its 16 bytes, any other token as its characters. */
export function tokenBytes(token: string): Uint8Array {
  if (!UUID.test(token)) return Buffer.from(token);
  return Buffer.from(token.replaceAll('-', ''), 'hex');
}

/** Returns the bytes of `token` in records and journals, as hex. */
export function tokenHex(token: string): string {
  return Buffer.from(tokenBytes(token)).toString('hex');
}

/**
 * Whether the process releases this request's claim if its client is gone. Such a request has no copies with
 * the same token, because a real server creates a token for each copy.
 */
export function isReleasedIfAbandoned({ flags, waitMs, session }: Request): boolean {
  return (flags & OpFlag.madeToken) !== 0 && (waitMs > 0 || session !== '');
}
