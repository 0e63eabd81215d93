/** A caller's connection, and the frames of both WebSocket protocols. */
import { writeRequest } from '../../../../loadtest/frames/write-request.ts';
import { codeOfWire } from '../../../../src/platform/errors.ts';
import { Kind, KIND_NAMES, Mode, Op, SESSION_KEY } from '../../../../src/platform/op.ts';
import {
  FINAL_STATUS_MIN,
  RESPONSE_CODE_AT,
  RESPONSE_ID_AT,
  RESPONSE_STATUS_AT,
} from '../../../../src/protocol/binary/response.ts';
import { GrowingBytes } from '../../../../src/protocol/bytes.ts';
import { JSON_OPS } from '../../../../src/protocol/json/fields.ts';

/** Has the fields of the JSON protocol, in ASCII. */
export interface Request {
  readonly op: string;
  readonly name?: string;
  readonly lockToken?: string;
  readonly newLockToken?: string;
  readonly sessionId?: string;
  readonly ttlMs?: number;
  readonly waitMs?: number;
  readonly mode?: 'semaphore';
  readonly limit?: number;
  readonly reason?: string;
  readonly owner?: string;
  /** Of a firing. */
  readonly key?: string;
  readonly keepMs?: number;
}

/** `outcome` is `ok`, an error code, or `closed` if the connection has ended. */
export type OnResponse = (outcome: string) => void;
export type Call = readonly [Request, OnResponse];

/** Sends the calls in one frame or batch. It reconnects by itself. */
export type Wire = (calls: readonly Call[]) => void;

export const tokenOf = (text: string): string => text.padEnd(22, '_');

/** Over HTTP, any other request travels alone. */
export const fitsBatch = ([{ op, waitMs }]: Call): boolean => waitMs === undefined && JSON_OPS.has(op);

export const kindOf = ({ op }: Pick<Request, 'op'>): number => (KIND_NAMES as readonly string[]).indexOf(op);

const op = new Op();
const strings = (op.bytes = Buffer.alloc(1_024));
const out = new GrowingBytes();

function write(request: Request, id: number): void {
  const { name, lockToken = '', newLockToken = '', sessionId = '', reason = '' } = request;
  op.clear();
  op.id = id;
  op.kind = kindOf(request);
  op.ttlMs = request.ttlMs ?? 0;
  op.waitMs = request.waitMs ?? 0;
  op.mode = Mode[request.mode ?? 'exclusive'];
  op.limit = request.limit ?? 0;
  const key = name ?? String.fromCharCode(SESSION_KEY) + sessionId;
  strings.write(key + lockToken + sessionId + reason + newLockToken, 'latin1');
  op.tokenAt = op.keyLength = key.length;
  op.tokenLength = lockToken.length;
  op.metadataAt = op.sessionAt = key.length + lockToken.length;
  op.sessionLength = op.kind === Kind.acquire ? sessionId.length : 0;
  op.metadataLength = reason.length;
  op.ownerAt = op.metadataAt;
  op.ownerLength = newLockToken.length;
  writeRequest(out, op);
}

/** The open calls of one WebSocket. */
export class SocketCalls {
  readonly isBinary: boolean;
  /** Before it closes a socket, the JSON protocol gives `outcome_unknown` to the requests that are still open. */
  isClosing = false;
  private readonly open = new Map<number, OnResponse>();
  private lastId = 0;

  constructor(isBinary: boolean) {
    this.isBinary = isBinary;
  }

  frameOf(calls: readonly Call[]): Uint8Array<ArrayBuffer> {
    const ids = calls.map(([{ op }, onResponse]) => {
      // A cancel has the id of the request before it, and gets no response.
      if (op === 'cancel') onResponse('ok');
      else this.open.set(++this.lastId, onResponse);
      return this.lastId;
    });
    if (!this.isBinary)
      return new TextEncoder().encode(JSON.stringify(calls.map(([one], i) => ({ id: ids[i], ...one }))));
    out.reset();
    calls.forEach(([request], i) => write(request, ids[i]));
    return new Uint8Array(out.bytes.subarray(0, out.length));
  }

  received(frame: Buffer): void {
    if (!this.isBinary) {
      const messages = [JSON.parse(frame.toString())].flat() as {
        id: number;
        status?: number;
        code?: string;
      }[];
      for (const { id, status, code } of messages) if (status !== undefined) this.respond(id, code);
      return;
    }
    for (let at = 0; at < frame.length; at += frame.readUInt32LE(at))
      if (frame.readUInt16LE(at + RESPONSE_STATUS_AT) >= FINAL_STATUS_MIN)
        this.respond(frame.readUInt32LE(at + RESPONSE_ID_AT), codeOfWire(frame[at + RESPONSE_CODE_AT]));
  }

  closed(): void {
    for (const id of this.open.keys()) this.respond(id, 'closed');
  }

  private respond(id: number, outcome = 'ok'): void {
    this.open.get(id)?.(this.isClosing && outcome === 'outcome_unknown' ? 'closed' : outcome);
    this.open.delete(id);
  }
}
