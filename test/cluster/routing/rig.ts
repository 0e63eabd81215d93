/** Routing with three lanes and one peer. These only record the ops that they get. */
import { Collector } from '../../../src/worker/pool/collector.ts';
import { Routing } from '../../../src/cluster/routing/routing.ts';
import { Buffers } from '../../../src/worker/channel/buffers.ts';
import { NO_TERM, type TermInfo } from '../../../src/worker/channel/messages.ts';
import { BatchBytes, readRecord, writeRecord } from '../../../src/worker/channel/op-record.ts';
import { Kind, Op } from '../../../src/platform/op.ts';
import { ModelClock } from './model-clock.ts';

export const SLOTS = 4_096;
export const TIMEOUT_MS = 1_000;
export const ALL = Uint16Array.from({ length: SLOTS }, (_, slot) => slot);
/** A term of this process, and one of another process. */
export const MINE = 'aaaaaaaaaaaaaaaa';
export const FOREIGN = 'ffffffffffffffff';

export interface Seen {
  readonly id: number;
  readonly slot: number;
}

export const ids = (seen: readonly { readonly id: number }[]): number[] => seen.map(({ id }) => id);

/** Connection 5 belongs to a client, 77 to another process. */
export function opOf(key: string, id: number, receivedAt = 0): Op {
  const op = new Op();
  op.bytes = Buffer.from(key);
  op.keyLength = op.bytes.length;
  op.kind = Kind.get;
  op.id = id;
  op.connection = 5;
  op.receivedAt = receivedAt;
  return op;
}

export function termOf(id: string, process: string): TermInfo {
  return { id, process, address: '', version: '', lane: 0, state: 'serving' };
}

export class Rig {
  readonly clock = new ModelClock();
  readonly sent: (Seen & { lane: number; key: string })[] = [];
  readonly refused: { connection: number; id: number; code: string }[] = [];
  readonly refusedAsNotOwner: Seen[] = [];
  /** Ids of waits that their client cancelled. */
  readonly cancelled = new Set<number>();
  readonly forwarded: (Seen & { term: string; receivedAt: number })[] = [];
  readonly abandoned: { process: string; slots: number[] }[] = [];
  /** Closed connections that the lanes were told of, and the ops that the lanes had got before. */
  readonly gone: { connection: number; behind: number[] }[] = [];
  readonly ended: { process: string; slots: number[] }[] = [];
  link: 'taken' | 'noLink' | 'full' = 'taken';
  readonly routing: Routing;
  private readonly announcements = [0, 0, 0];

  constructor() {
    const gate = {
      connectionClosed: (connection: number) => void this.gone.push({ connection, behind: ids(this.sent) }),
      send: (lane: number, buffer: ArrayBuffer, length: number, _seen: number, taken: () => void) => {
        taken();
        this.keep(lane, new BatchBytes(buffer, length));
      },
    };
    this.routing = new Routing(new Collector(3, gate, new Buffers()), {
      slots: SLOTS,
      hashKey: { k0: 7, k1: 8 },
      shards: ['s0', 's1'],
      requestTimeoutMs: TIMEOUT_MS,
      process: 'me',
      clock: this.clock,
    });
    this.routing.answerWith({
      refuse: (connection, id, code) => void this.refused.push({ connection, id, code }),
      notOwner: ({ id, slot }) => void this.refusedAsNotOwner.push({ id, slot }),
      isCancelled: (_, id) => this.cancelled.has(id),
    });
    this.routing.forwardTo({
      forward: (term, { id, slot, receivedAt }) => {
        if (this.link === 'taken') this.forwarded.push({ term: term.id, id, slot, receivedAt });
        return this.link;
      },
      abandon: (process, slots) => void this.abandoned.push({ process, slots: [...slots] }),
      endWaitsAndWatches: (process, slots) => void this.ended.push({ process, slots: [...slots] }),
    });
  }

  /** Returns the slot of the key. */
  submit(key: string, id: number, receivedAt = 0): number {
    const op = opOf(key, id, receivedAt);
    this.routing.submit(op);
    return op.slot;
  }

  submitForwarded(slot: number, id: number, term: string, receivedAt = 0): boolean {
    const op = Object.assign(opOf('abc', id, receivedAt), { slot, connection: 77 });
    return this.routing.submitForwarded(op, term);
  }

  own(lane: number, slots: Uint16Array, shard = 's0', term = MINE): void {
    const announcement = ++this.announcements[lane];
    this.routing.laneOwnership(lane, { kind: 'owned', announcement, shard, term, slots });
  }

  /** Returns the announcement. The lane has sent back all ops at once, unless `settles` is false. */
  lose(lane: number, slots: Uint16Array, shard = 's0', settles = true, term = MINE): number {
    const announcement = ++this.announcements[lane];
    this.routing.laneOwnership(lane, { kind: 'lost', announcement, shard, term, slots });
    if (settles) this.settle(lane, announcement);
    return announcement;
  }

  settle(lane: number, announcement: number): void {
    this.routing.returnsDone(lane, { kind: 'returnsDone', announcement });
  }

  bounce(...ops: Op[]): void {
    const batch = new BatchBytes(new ArrayBuffer(10_000));
    for (const op of ops) writeRecord(batch, op);
    this.routing.bounced(batch.bytes.buffer as ArrayBuffer, batch.length, this.clock.now());
  }

  terms(...living: TermInfo[]): void {
    this.routing.terms({ kind: 'terms', shard: 's0', terms: living });
  }

  /** The slot's record names this term as the owner, or none. */
  give(slot: number, ...owner: string[]): void {
    const owners = Uint16Array.of(owner.length === 0 ? NO_TERM : 0);
    const place = { slots: Uint16Array.of(slot), epochs: Uint32Array.of(1) };
    this.routing.owners({ kind: 'owners', shard: 's0', ...place, owners, terms: owner });
  }

  private keep(lane: number, batch: BatchBytes): void {
    const op = new Op();
    for (let at = 0; at < batch.length;) {
      at = readRecord(batch, at, op);
      const key = Buffer.from(op.bytes.slice(op.keyAt, op.keyAt + op.keyLength)).toString();
      this.sent.push({ lane, id: op.id, slot: op.slot, key });
    }
  }
}
