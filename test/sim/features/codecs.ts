/**
 * Encodes a request as a client does, in the binary or the JSON protocol, and parses it with the server's
 * codec. Only the tokens that the server generates are replaced, so that they come from the seed.
 */
import { Buffer } from 'node:buffer';
import type { Identity } from '../../../src/api/identity/identity.ts';
import { KindFlag, Op, OpFlag } from '../../../src/platform/op.ts';
import { parseRequest } from '../../../src/protocol/binary/request.ts';
import { writeRequest } from '../../../loadtest/frames/write-request.ts';
import { GrowingBytes } from '../../../src/protocol/bytes.ts';
import { type Fields, FieldSource } from '../../../src/protocol/json/fields.ts';
import { OpBuilder } from '../../../src/protocol/json/request.ts';
import { KeyedTokens } from '../../../src/protocol/keyed-token.ts';
import { fillOp, type Request, tokenBytes } from '../actors/request.ts';

const REASON = 'the administrator wants it';

/** The Idempotency-Key of a simulated request is the token that it is to get. */
class ChosenTokens extends KeyedTokens {
  override token(_principal: Uint8Array, _lockKey: Uint8Array, idempotencyKey: Uint8Array): Uint8Array {
    return tokenBytes(Buffer.from(idempotencyKey).toString());
  }
}

const keyedTokens = new ChosenTokens(new Uint8Array(0));
const builder = new OpBuilder();
const frame = new GrowingBytes(new ArrayBuffer(4_096));
const unparsed = new Op();

/**
 * Returns `op` or another reused Op, whose strings are valid until the next call.
 * @throws Error if the server would reject the request
 */
export function encodeAndParse(op: Op, request: Request, identity: Identity): Op {
  const { kind, flags } = fillOp(unparsed, request);
  const parsed = isJson(request, flags)
    ? parseJson(kind, fieldsOf(request, flags), identity)
    : parseBinary(op, request, flags, identity);
  if (!identity.permits(parsed)) throw new Error(`${request.client} may not ${request.op} ${request.name}`);
  return parsed;
}

/** The request's random parts choose its protocol, so that a copy of it is the same. */
function isJson({ name, session }: Request, flags: number): boolean {
  if (name === '') return session.charCodeAt(10) % 2 === 0;
  // JSON responses always have all fields, and only binary ones need a flag to include the token.
  return (flags & (OpFlag.full | OpFlag.madeToken)) === OpFlag.full;
}

/** In a release, the same bit is its outcome. */
function isKeyed({ op }: Request, flags: number): boolean {
  return op === 'acquire' && (flags & KindFlag.keyed.bit) !== 0;
}

function parseJson(kind: number, fields: Fields, { caller }: Identity): Op {
  builder.clear();
  builder.begin(kind, '', caller);
  builder.fields(JSON.parse(JSON.stringify(fields)) as Fields, FieldSource.socketWithSentOnce, []);
  builder.end(keyedTokens);
  if (builder.problems.length > 0) throw new Error(JSON.stringify({ fields, problems: builder.problems }));
  return builder.op;
}

/** Fields that are undefined are left out when the request is serialized. */
function fieldsOf(request: Request, flags: number): Fields {
  const { op, token, metadata } = request;
  return {
    name: request.name || undefined,
    [isKeyed(request, flags) ? 'idempotencyKey' : 'lockToken']: token || undefined,
    sessionId: request.session || undefined,
    owner: op === 'acquire' || op === 'open' ? request.owner : undefined,
    ttlMs: request.ttlMs || undefined,
    fencingToken: request.fencingToken || undefined,
    metadata: metadata === '' ? undefined : JSON.parse(metadata),
    mode: op === 'acquire' ? request.mode : undefined,
    limit: request.limit || undefined,
    permits: request.limit === 0 ? undefined : request.permits,
    waitMs: request.waitMs || undefined,
    lockDelayMs: request.lockDelayMs || undefined,
    firing: request.firing,
    keepMs: request.keepMs || undefined,
    outcome: request.outcome,
    reason: op === 'force' ? REASON : undefined,
    sentOnce: op === 'release' ? (flags & KindFlag.sentOnce.bit) !== 0 : undefined,
    early: request.isEarly || undefined,
    consistency: op === 'get' && flags & KindFlag.cached.bit ? 'cached' : undefined,
  };
}

function parseBinary(op: Op, request: Request, flags: number, { caller }: Identity): Op {
  const hasKey = isKeyed(request, flags);
  const isGenerated = !hasKey && (flags & OpFlag.madeToken) !== 0;
  const token = hasKey || isGenerated ? '' : request.token;
  const metadata = request.op === 'force' ? REASON : request.metadata;
  fillOp(unparsed, { ...request, token, metadata }, (text) => Buffer.from(text));
  if (!['acquire', 'renew', 'downgrade'].includes(request.op)) unparsed.flags &= ~OpFlag.full;
  frame.reset();
  writeRequest(frame, unparsed, Buffer.from(hasKey ? request.token : ''));
  const problem = parseRequest(frame.bytes, frame.view, 0, op, caller, keyedTokens, true);
  if (problem !== '') throw new Error(`${problem}: ${JSON.stringify(request)}`);
  if (isGenerated) op.bytes.set(tokenBytes(request.token), op.tokenAt);
  return op;
}
