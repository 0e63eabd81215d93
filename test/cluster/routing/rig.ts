/** Routing with three workers and one peer. These only record the ops that they get. */
import { Collector } from '../../../src/worker/channel/pool/collector.ts';
import { Routing, type RoutingSettings } from '../../../src/cluster/routing/routing.ts';
import { Buffers } from '../../../src/worker/channel/buffers.ts';
import { NO_TERM, type TermInfo } from '../../../src/worker/channel/messages.ts';
import { BatchBytes, readRecord, writeRecord } from '../../../src/worker/channel/op-record.ts';
import { Kind, Op } from '../../../src/platform/op.ts';
import { SteppedClock } from '../../api/rig/stepped-clock.ts';
import { UpgradeGate } from '../../../src/platform/upgrade-gate.ts';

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
  return { id, process, address: '', version: '', worker: 0, state: 'serving' };
}

export class Rig {
  readonly clock = new SteppedClock(0);
  readonly sent: (Seen & { worker: number; key: string })[] = [];
  readonly rejected: { connection: number; id: number; code: string }[] = [];
  readonly rejectedAsNotOwner: Seen[] = [];
  /** Ids of waits that their client cancelled. */
  readonly cancelled = new Set<number>();
  readonly forwarded: (Seen & { term: string; receivedAt: number })[] = [];
  readonly abandoned: { process: string; slots: number[] }[] = [];
  /**
   * The closed connections that were reported to the workers, with the ops that the workers had
   * received before.
   */
  readonly gone: { connection: number; behind: number[] }[] = [];
  readonly ended: { process: string; slots: number[] }[] = [];
  link: 'taken' | 'noLink' | 'full' = 'taken';
  readonly routing: Routing;
  private readonly announcements = [0, 0, 0];

  constructor(settings: Partial<RoutingSettings> = {}) {
    const gate = {
      connectionClosed: (connection: number) => void this.gone.push({ connection, behind: ids(this.sent) }),
      send: (worker: number, buffer: ArrayBuffer, length: number, _seen: number, taken: () => void) => {
        taken();
        this.keep(worker, new BatchBytes(buffer, length));
      },
    };
    this.routing = new Routing(new Collector(3, gate, new Buffers()), {
      upgrade: UpgradeGate.opened(),
      slots: SLOTS,
      hashKey: { k0: 7, k1: 8 },
      shards: ['s0', 's1'],
      requestTimeoutMs: TIMEOUT_MS,
      process: 'me',
      clock: this.clock,
      ...settings,
    });
    this.routing.respondWith({
      reject: (connection, id, code) => void this.rejected.push({ connection, id, code }),
      notOwner: ({ id, slot }) => void this.rejectedAsNotOwner.push({ id, slot }),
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

  own(worker: number, slots: Uint16Array, shard = 's0', term = MINE): void {
    const announcement = ++this.announcements[worker];
    this.routing.workerOwnership(worker, { kind: 'owned', announcement, shard, term, slots });
  }

  /** Returns the announcement. The worker has sent back all ops at once, unless `settles` is false. */
  lose(worker: number, slots: Uint16Array, shard = 's0', settles = true, term = MINE): number {
    const announcement = ++this.announcements[worker];
    this.routing.workerOwnership(worker, { kind: 'lost', announcement, shard, term, slots });
    if (settles) this.settle(worker, announcement);
    return announcement;
  }

  settle(worker: number, announcement: number): void {
    this.routing.returnsDone(worker, { kind: 'returnsDone', announcement });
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
    const record = { slots: Uint16Array.of(slot), epochs: Uint32Array.of(1) };
    this.routing.owners({ kind: 'owners', shard: 's0', ...record, owners, terms: owner });
  }

  private keep(worker: number, batch: BatchBytes): void {
    const op = new Op();
    for (let at = 0; at < batch.length;) {
      at = readRecord(batch, at, op);
      const key = Buffer.from(op.bytes.slice(op.keyAt, op.keyAt + op.keyLength)).toString();
      this.sent.push({ worker, id: op.id, slot: op.slot, key });
    }
  }
}
