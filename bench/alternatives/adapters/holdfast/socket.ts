/**
 * A WebSocket client for Holdfast. A block is one frame, prepared by the codec of either protocol. The client
 * checks that the fencing token of each name rises with every grant.
 */
import { Connection, type Subprotocol } from '../../../../loadtest/transport/connection.ts';
import { type LockClient, Overloaded } from '../../alternative.ts';

const SOCKETS = 8;
export const TTL_MS = 30_000;
const GRANTED = 201;
const RELEASED = 204;

/** `fence` is the fencing token of a grant, and `code` is the code of an error. */
export type OnResponse = (id: number, status: number, fence: number, code: string) => void;

/**
 * Prepares the frames of all blocks and decodes responses. Op `i` of a block has the id `block * locks + i`.
 */
export interface Codec {
  readonly subprotocol: Subprotocol;
  /** The frame that acquires the names of a block, with new tokens. */
  acquire(block: number): Buffer;
  /** The frame that releases them. It may have the "sent once" option if `isSentOnce` is set. */
  release(block: number, isSentOnce: boolean): Buffer;
  read(view: DataView, at: number, end: number, onResponse: OnResponse): void;
}

/** A block whose frame is in flight. */
interface Open {
  left: number;
  expected: number;
  wrong: string;
  /** The number of acquires that were rejected as `overloaded`. */
  rejected: number;
  resolve(): void;
  reject(error: Error): void;
}

export class SocketClient implements LockClient {
  private readonly codec: Codec;
  private readonly locks: number;
  private readonly connections: Connection[] = [];
  private readonly open = new Map<number, Open>();
  /** The last fencing token of each name. */
  private readonly fences: Float64Array;
  /** 1 for a block whose last acquires were all granted. */
  private readonly granted: Uint8Array;
  private flushing = false;
  private readonly onResponse: OnResponse = (id, status, fence, code) =>
    this.responded(id, status, fence, code);

  constructor(codec: Codec, blocks: number, locks: number) {
    this.codec = codec;
    this.locks = locks;
    this.granted = new Uint8Array(blocks);
    this.fences = new Float64Array(blocks * locks);
  }

  async connect(url: string): Promise<this> {
    const { subprotocol } = this.codec;
    const opened = Array.from({ length: SOCKETS }, () => {
      return new Promise<void>((resolve) => {
        const handlers = {
          onResponses: (view: DataView, at: number, end: number) =>
            this.codec.read(view, at, end, this.onResponse),
          onOpen: resolve,
          onCut: (reason: string) => this.cut(reason),
        };
        this.connections.push(new Connection(new URL(url), handlers, subprotocol, true));
      });
    });
    await Promise.all(opened);
    return this;
  }

  acquire(block: number): Promise<void> {
    this.granted[block] = 0;
    return this.send(block, this.codec.acquire(block), GRANTED);
  }

  release(block: number): Promise<void> {
    const isSentOnce = this.granted[block] === 1 && this.connections[block % SOCKETS].acceptsSentOnce;
    return this.send(block, this.codec.release(block, isSentOnce), RELEASED);
  }

  async close(): Promise<void> {
    for (const connection of this.connections) connection.end();
  }

  private send(block: number, frame: Buffer, expected: number): Promise<void> {
    return new Promise((resolve, reject) => {
      this.open.set(block, { left: this.locks, expected, wrong: '', rejected: 0, resolve, reject });
      this.connections[block % SOCKETS].send(frame);
      if (this.flushing) return;
      this.flushing = true;
      setImmediate(() => this.flush());
    });
  }

  /** Makes one write per socket and turn, regardless of the number of frames. */
  private flush(): void {
    this.flushing = false;
    for (const connection of this.connections) connection.flush();
  }

  private responded(id: number, status: number, fence: number, code: string): void {
    const block = Math.floor(id / this.locks);
    const open = this.open.get(block);
    if (open === undefined) throw new Error(`received a response to request ${id}, which is not pending`);
    if (status !== open.expected) open.wrong = code || `status ${status}`;
    else if (status === GRANTED) {
      if (!(fence > this.fences[id])) open.wrong = 'a fencing token that did not rise';
      this.fences[id] = fence;
    }
    if (code === 'overloaded' && open.expected === GRANTED) open.rejected++;
    if (--open.left > 0) return;
    this.open.delete(block);
    if (open.wrong === '' && status === GRANTED) this.granted[block] = 1;
    if (open.wrong === '') open.resolve();
    else open.reject(open.rejected === this.locks ? new Overloaded(open.wrong) : new Error(open.wrong));
  }

  private cut(reason: string): void {
    for (const open of this.open.values()) open.reject(new Error(reason));
    this.open.clear();
  }
}
