/**
 * A lock server in virtual time whose latencies, stalls and rejections follow a script. It takes the place of the
 * driver's TCP sockets, and logs every op, so that a test can count what happened without the driver's help.
 */
import { createHash } from 'node:crypto';
import { EventEmitter } from 'node:events';
import { syncBuiltinESMExports } from 'node:module';
import timers from 'node:timers/promises';
import { vi } from 'vitest';
import { Connection } from '../../../loadtest/transport/connection.ts';

const KINDS = ['', 'acquire', 'renew', 'release', 'get'] as const;
const SUCCESS = { acquire: 201, renew: 200, release: 204, get: 200 };
const REJECTIONS = { overloaded: [503, 21], lock_held: [409, 6], forbidden: [403, 3] };
const TOKEN_BYTES = 16;
/** Timers fire at their exact times, and promises settle once in each turn. */
const TURN_MS = 5;
const VIRTUAL_MS_MAX = 120_000;

/** Times are in ms since 1970. */
export interface Period {
  readonly from: number;
  readonly to: number;
}

export interface Script {
  readonly latencyMs: number;
  /** Every tenth frame takes this long instead. */
  readonly slowMs?: number;
  /** The responses that would be sent during a stall are sent at its end. */
  readonly stalls?: readonly Period[];
  /** In these periods, every n-th acquire is rejected. */
  readonly rejections?: readonly (Period & { code: keyof typeof REJECTIONS; every: number })[];
}

export interface LoggedOp {
  readonly kind: keyof typeof SUCCESS;
  readonly receivedAt: number;
  readonly respondedAt: number;
  /** When the acquire of its lock token was received. */
  readonly acquiredAt: number | undefined;
  readonly code: string | undefined;
}

export class ScriptedServer {
  readonly log: LoggedOp[] = [];
  private readonly claims = new Map<
    string,
    { at: number; fencingToken: number; ttlMs: number; until: number }
  >();
  private readonly script: Script;
  private frames = 0;
  private acquires = 0;

  constructor(script: Script) {
    this.script = script;
  }

  get held(): number {
    return this.claims.size;
  }

  accept(send: (bytes: Buffer) => void): EventEmitter {
    const socket = Object.assign(new EventEmitter(), {
      setNoDelay: () => socket,
      cork() {},
      uncork() {},
      destroy: () => socket.emit('close'),
      write: (sent: string | Buffer) => {
        if (typeof sent === 'string') setTimeout(send, 1, handshakeFor(sent));
        else this.receive(sent, send);
      },
    });
    return socket;
  }

  private receive(frame: Buffer, send: (bytes: Buffer) => void): void {
    const { latencyMs, slowMs = latencyMs, stalls = [] } = this.script;
    const readyAt = Date.now() + (++this.frames % 10 === 0 ? slowMs : latencyMs);
    const respondedAt = stalls.find(({ from, to }) => readyAt >= from && readyAt < to)?.to ?? readyAt;
    const responses: Buffer[] = [];
    // The driver's mask is zero.
    for (let at = (frame[1] & 0x7f) < 126 ? 6 : 8; at < frame.length;)
      responses.push(this.decide(frame.subarray(at, (at += frame.readUInt16LE(at))), respondedAt));
    const head = Buffer.from([0x82, 126, 0, 0]);
    head.writeUInt16BE(32 * responses.length, 2);
    setTimeout(send, respondedAt - Date.now(), Buffer.concat([head, ...responses]));
  }

  private decide(request: Buffer, respondedAt: number): Buffer {
    const [kind, now] = [KINDS[request[2]] as LoggedOp['kind'], Date.now()];
    const token = request.subarray(-TOKEN_BYTES).toString('hex');
    const isRejected = ({ from, to, every }: Period & { every: number }) =>
      now >= from && now < to && this.acquires % every === 0;
    if (kind === 'acquire') this.acquires++;
    const code = kind === 'acquire' ? this.script.rejections?.find(isRejected)?.code : undefined;
    if (kind === 'acquire' && !code)
      this.claims.set(token, {
        at: now,
        fencingToken: this.acquires,
        ttlMs: request.readUInt32LE(8),
        until: now,
      });
    if ((this.claims.get(token)?.until ?? now) < now) this.claims.delete(token);
    const claim = this.claims.get(token);
    if (claim) claim.until = now + claim.ttlMs;
    if (kind === 'release') this.claims.delete(token);
    const isLost = kind !== 'get' && !code && claim === undefined;
    const [status, wire] = code ? REJECTIONS[code] : isLost ? [410, 11] : [SUCCESS[kind], 0];
    const logged = { kind, receivedAt: now, respondedAt, acquiredAt: claim?.at };
    this.log.push({ ...logged, code: isLost ? 'not_held' : code });
    const response = Buffer.alloc(32);
    response.writeUInt32LE(response.length);
    request.copy(response, 4, 4, 8);
    response.writeUInt16LE(status, 8);
    response.set([wire, claim ? 1 : 0], 10);
    response.writeUInt32LE(claim?.fencingToken ?? 0, 12);
    return response;
  }
}

function handshakeFor(request: string): Buffer {
  const key = `${/Key: (\S+)/.exec(request)![1]}258EAFA5-E914-47DA-95CA-C5AB0DC85B11`;
  const accept = createHash('sha1').update(key).digest('base64');
  return Buffer.from(`HTTP/1.1 101 Switching Protocols\r\nSec-WebSocket-Accept: ${accept}\r\n\r\n`);
}

/** Vitest's fake timers leave out node:timers/promises. */
function sleep(ms: number, _?: undefined, { signal }: { signal?: AbortSignal } = {}): Promise<void> {
  return new Promise((resolve, reject) => {
    if (signal?.aborted) reject(signal.reason);
    signal?.addEventListener('abort', () => reject(signal.reason));
    setTimeout(resolve, ms);
  });
}

/** The virtual clock begins here. */
export const EPOCH = Date.parse('2027-01-31T12:00:00Z');

/** Runs drivers against the server on a virtual clock. Returns their result and what they printed. */
export async function inVirtualTime<T>(
  server: ScriptedServer,
  work: () => Promise<T>,
): Promise<{ value: T; output: string }> {
  let output = '';
  const print = (text: unknown): boolean => Boolean((output += String(text)));
  // Spies would record millions of calls.
  const replacements: [object, string, unknown][] = [
    [performance, 'now', () => Date.now() - EPOCH + 1],
    [performance, 'eventLoopUtilization', () => ({ idle: 1, active: 0, utilization: 0 })],
    [timers, 'setTimeout', sleep],
    [process.stderr, 'write', print],
    [process.stdout, 'write', print],
    [
      Connection.prototype,
      'dial',
      function (this: any) {
        return server.accept((bytes) => this.readCopy(bytes));
      },
    ],
  ];
  const restores = replacements.map(([owner, name, value]) => {
    const own = Object.getOwnPropertyDescriptor(owner, name);
    Object.defineProperty(owner, name, { value, configurable: true });
    return () => (own ? Object.defineProperty(owner, name, own) : Reflect.deleteProperty(owner, name));
  });
  vi.useFakeTimers({ now: EPOCH, toFake: ['setTimeout', 'clearTimeout', 'Date'] });
  syncBuiltinESMExports();
  try {
    let isDone = false;
    const ended = Promise.allSettled([work()]).finally(() => (isDone = true));
    for (let ms = 0; ms < VIRTUAL_MS_MAX; ms += TURN_MS) {
      vi.advanceTimersByTime(TURN_MS);
      await timers.setImmediate();
      if (isDone) break;
    }
    if (!isDone) throw new Error(`the drivers did not end:\n${output}`);
    const [result] = await ended;
    if (result.status === 'rejected') throw result.reason;
    return { value: result.value, output };
  } finally {
    vi.useRealTimers();
    syncBuiltinESMExports();
    for (const restore of restores) restore();
  }
}
