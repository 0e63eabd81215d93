/** Two processes in one thread, connected by a network in memory. The test moves their clocks. */
import { Buffer } from 'node:buffer';
import type { ErrorCode } from '../../../src/platform/errors.ts';
import { LIMITS } from '../../../src/platform/limits.ts';
import {
  InboundPeers,
  type PeerContext,
  type PeerSocket,
} from '../../../src/api/transports/sockets/peer-socket.ts';
import { Kind, Op, OpFlag } from '../../../src/platform/op.ts';
import {
  OpResponse,
  ResponseBytes,
  readResponse,
  Section,
  writeResponse,
} from '../../../src/protocol/binary/response.ts';
import type { Report } from '../../../src/cluster/peers/health-report.ts';
import type { PeerIdentity, RandomBytes } from '../../../src/cluster/peers/handshake.ts';
import type { LinkSettings } from '../../../src/cluster/peers/link.ts';
import { Peers } from '../../../src/cluster/peers/peers.ts';
import type { OpenWire } from '../../../src/cluster/peers/wire.ts';
import { type Cable, Network } from './network.ts';
import { SteppedClock } from '../../api/rig/stepped-clock.ts';

export const SLOTS = 64;
export const TERM = '00112233445566aa';
export const OTHER_TERM = 'ffeeddccbbaa9988';
export const TIMEOUT_MS = 8_000;
export const KEY = Buffer.from('the secret of this cluster');

let drawn = 1;
/** Different bytes at each call, but the same in each run. */
export const testRandom: RandomBytes = (bytes) => {
  for (let i = 0; i < bytes.length; i++) {
    drawn = (Math.imul(drawn, 1_103_515_245) + 12_345) >>> 0;
    bytes[i] = drawn >>> 16;
  }
};

/** Makes an op with its own bytes. */
export function makeOp(fields: Partial<Omit<Op, 'bytes'>> & { key?: string; token?: string } = {}): Op {
  const { key = 'a', token = '', ...rest } = fields;
  const op = new Op();
  const needsToken = rest.kind === undefined || rest.kind === Kind.acquire;
  const tokenBytes = Buffer.from(token !== '' || !needsToken ? token : 't'.repeat(22));
  op.bytes = Buffer.concat([Buffer.from(key), tokenBytes]);
  op.keyLength = Buffer.byteLength(key);
  op.tokenAt = op.keyLength;
  op.tokenLength = tokenBytes.length;
  return Object.assign(op, { kind: Kind.acquire, connection: 1, ...rest });
}

/** Collects the tasks that run at the end of an event-loop turn. */
export class Turn {
  private tasks: (() => void)[] = [];
  readonly defer = (run: () => void): void => void this.tasks.push(run);

  end(): void {
    const { tasks } = this;
    this.tasks = [];
    for (const task of tasks) task();
  }
}

export interface Told {
  readonly connection: number;
  readonly id: number;
  readonly status: number;
  readonly code: number;
  readonly token: string;
  /** How many responses came in the same call. */
  readonly together: number;
}

/** The sending process. Its routing and front only record calls. */
export class Sender {
  readonly turn = new Turn();
  readonly clock: SteppedClock;
  readonly done: number[] = [];
  readonly returned: {
    id: number;
    connection: number;
    receivedAt: number;
    slot: number;
    key: string;
    flags: number;
  }[] = [];
  /** The sequence number of each returned op. */
  readonly sequences: number[] = [];
  readonly counted: string[] = [];
  readonly up: string[] = [];
  readonly told: Told[] = [];
  readonly logged: string[] = [];
  readonly peers: Peers;
  report: Report | undefined;
  /** Called from `forwardDone` and `returned`, because the real routing may send ops there. */
  react: () => void = () => {};

  constructor(identity: PeerIdentity, open: OpenWire, clock: SteppedClock, more: Partial<LinkSettings> = {}) {
    this.clock = clock;
    this.peers = new Peers({
      identity,
      requestTimeoutMs: TIMEOUT_MS,
      clock,
      open,
      idlePingMs: LIMITS.peerPingMs,
      ownReport: () => this.report,
      routing: {
        forwardDone: (slot) => {
          this.done.push(slot);
          this.react();
        },
        returned: (op, sequence) => {
          this.sequences.push(sequence);
          const { id, connection, receivedAt, slot, flags } = op;
          const key = Buffer.from(op.bytes.slice(op.keyAt, op.keyAt + op.keyLength)).toString();
          this.returned.push({ id, connection, receivedAt, slot, key, flags });
          this.react();
        },
        countError: (_, code) => void this.counted.push(code),
        linkUp: (process) => void this.up.push(process),
      },
      deliver: (connection, source, at, end) => this.told.push(...readTold(connection, source, at, end)),
      defer: this.turn.defer,
      random: () => 0.5,
      randomBytes: testRandom,
      log: {
        info: () => {},
        warn: (fields, message) => void this.logged.push(`${message}: ${String(fields.reason)}`),
      },
      ...more,
    });
  }

  forward(op: Op, process = 'b', term = TERM): 'taken' | 'noLink' | 'full' {
    return this.peers.forward(
      { id: term, process, address: '', version: '', worker: 0, state: 'serving' },
      op,
    );
  }
}

function readTold(connection: number, source: ResponseBytes, from: number, end: number): Told[] {
  const told: Told[] = [];
  for (let at = from; at < end;) {
    const response = new OpResponse();
    at = readResponse(source, at, response);
    const { id, status, code, tokenBytes, tokenAt, tokenLength } = response;
    const shown = response.sections & Section.token ? tokenBytes.slice(tokenAt, tokenAt + tokenLength) : [];
    told.push({ connection, id, status, code, token: Buffer.from(shown).toString(), together: 0 });
  }
  return told.map((one) => ({ ...one, together: told.length }));
}

export interface Taken {
  readonly id: number;
  readonly connection: number;
  readonly term: string;
  readonly slot: number;
  readonly key: string;
  readonly kind: number;
  readonly flags: number;
  readonly receivedAt: number;
  readonly socket: PeerSocket;
  /** A copy of the op. Its bytes are no longer valid. */
  readonly op: Op;
}

/** The owning process: its routing, workers and connections. */
export class Owner {
  readonly turn = new Turn();
  readonly clock: SteppedClock;
  readonly taken: Taken[] = [];
  readonly peers = new InboundPeers();
  readonly logged: string[] = [];
  /** Closed connections that may have had waits or watches. */
  readonly gone: number[] = [];
  readonly context: PeerContext;
  /** By process: its last wanted slots. `wantedTold` counts all updates. */
  readonly wanted = new Map<string, number[]>();
  wantedTold = 0;
  readonly byNumber = new Map<number, PeerSocket>();
  sockets: PeerSocket[] = [];
  full = false;
  /** Undefined, as in versions without reports. */
  report: Report | undefined;
  /** Whether routing accepts a forward. */
  accept: (op: Op, term: string) => boolean = () => true;
  private numbers = 100;

  constructor(identity: PeerIdentity, clock: SteppedClock) {
    this.clock = clock;
    this.context = {
      activity: () => '{}',
      ownReport: () => this.report,
      connections: {
        open: 0,
        add: (socket) => {
          this.byNumber.set(++this.numbers, socket as PeerSocket);
          return this.numbers;
        },
        remove: (number) => void this.byNumber.delete(number),
        overloaded: () => 'overloaded',
        full: () => this.full,
        flushLater: (socket) => this.turn.defer(() => socket.flush()),
      },
      routing: {
        slots: SLOTS,
        connectionClosed: (connection) => void this.gone.push(connection),
        submitForwarded: (op, term) => {
          if (!this.accept(op, term)) return false;
          const { id, connection, slot, kind, flags, receivedAt } = op;
          const key = Buffer.from(op.bytes.slice(op.keyAt, op.keyAt + op.keyLength)).toString();
          const socket = this.byNumber.get(connection)!;
          const own = Object.assign(new Op(), op);
          this.taken.push({ id, connection, term, slot, key, kind, flags, receivedAt, socket, op: own });
          return true;
        },
      },
      clock,
      requestTimeoutMs: TIMEOUT_MS,
      identity,
      randomBytes: testRandom,
      peers: this.peers,
      peerWants: (process, slots) => {
        this.wanted.set(process, [...slots]);
        this.wantedTold++;
      },
      log: { warn: (fields, message) => void this.logged.push(`${message}: ${String(fields.reason)}`) },
    };
  }

  /** Sends responses of a worker, in one group. */
  respond(socket: PeerSocket, ids: readonly number[], status = 201, code = 0): void {
    const out = new ResponseBytes();
    for (const id of ids) writeResponse(out, Object.assign(new OpResponse(), { id, status, code }));
    socket.responses(out, 0, out.length);
  }

  reject(taken: Taken, code: ErrorCode): void {
    taken.socket.reject(taken.id, code);
  }

  rejectNotOwner(taken: Taken): void {
    const { id, connection, slot, kind, flags, receivedAt, key } = taken;
    taken.socket.notOwner(makeOp({ id, connection, slot, kind, flags, receivedAt, key }));
  }
}

export interface PairOptions {
  readonly key?: Uint8Array | undefined;
  /** Set if it differs from the sender's key. */
  readonly ownerKey?: Uint8Array | undefined;
  readonly address?: string;
}

/** A sender `a` and an owner `b`. Their clocks are independent. */
export class Pair {
  readonly network = new Network();
  readonly sender: Sender;
  readonly owner: Owner;

  constructor(options: PairOptions = {}) {
    const { address = '127.0.0.1:7420' } = options;
    const key = 'key' in options ? options.key : KEY;
    const ownerKey = 'ownerKey' in options ? options.ownerKey : key;
    this.owner = new Owner(
      { derivedKey: new Uint8Array(32), cluster: 'c', process: 'b', key: ownerKey },
      new SteppedClock(5_000_000),
    );
    this.network.owners.set(address, this.owner);
    this.sender = new Sender(
      { derivedKey: new Uint8Array(32), cluster: 'c', process: 'a', key },
      this.network.open,
      new SteppedClock(1_000),
    );
    this.sender.peers.update([
      { id: 'a', address: 'nowhere:1' },
      { id: 'b', address },
    ]);
  }

  /** Returns a connected pair. */
  static up(): Pair {
    const pair = new Pair();
    pair.run();
    return pair;
  }

  get state(): string {
    return this.sender.peers.report()[0].state;
  }

  get cable(): Cable {
    return this.network.cable;
  }

  run(): void {
    this.network.run(this.sender.turn, this.owner.turn);
  }

  /** Moves both clocks. Every 100 ms both processes sweep, and all messages are delivered. */
  pass(ms: number): void {
    for (let left = ms; left > 0; left -= 100) {
      this.sender.clock.advance(Math.min(100, left));
      this.owner.clock.stall(Math.min(100, left));
      this.sender.peers.sweep(this.sender.clock.now());
      const now = this.owner.clock.now();
      for (const socket of this.owner.byNumber.values()) socket.sweep(now, now - TIMEOUT_MS - 1_000);
      this.run();
    }
  }

  op(id: number, fields: Parameters<typeof makeOp>[0] = {}): Op {
    return makeOp({ id, receivedAt: this.sender.clock.now(), key: `k${id}`, ...fields });
  }
}

export const MADE = OpFlag.madeToken;
export const SILENCE_MS = LIMITS.peerSilenceMs;
