/**
 * The contents of an atomic batch: its acquires by slot and owner, their sessions, and
 * the ops that its steps send.
 */
import { BatchBytes, readRecord, recordBytes, writeRecord } from '../../worker/channel/op-record.ts';
import { BATCH_KEY, KindFlag, type Op } from '../../platform/op.ts';
import { makeToken } from '../../protocol/token.ts';
import { clearOp, principalOf, SessionName } from './sessions/session-name.ts';

const BATCH_ID_BYTES = 16;

/** The acquires of one slot. */
export interface BatchPart {
  readonly slot: number;
  readonly owner: string;
  readonly items: AtomicItem[];
  /** Whether its acquires were sent. */
  isSent: boolean;
  /** Number of pending claims that this batch took. */
  taken: number;
  /** When the first confirm was sent. */
  confirmedFrom: number;
  /**
   * unconfirmed: no confirm was executed. toCheck: a verify must show whether a confirm was executed.
   * unknown: no worker could determine the outcome. failed: the claims are gone.
   */
  state: 'pending' | 'confirmed' | 'unconfirmed' | 'toCheck' | 'unknown' | 'failed';
}

/** One session with acquires in one slot. */
export interface Membership {
  readonly name: SessionName;
  readonly slot: number;
  /** Index of its first acquire. */
  readonly first: number;
  /** The session did not have this slot in its list yet. */
  isNew: boolean;
  ttlMs: number;
  until: number;
}

export interface AtomicItem {
  readonly index: number;
  readonly slot: number;
  readonly part: BatchPart;
  readonly membership: Membership | undefined;
  /** The op's record, followed by the id of the batch. */
  readonly record: BatchBytes;
  readonly namespaceLength: number;
  /** The response with the claim, once the lock has been acquired. */
  response: Uint8Array | undefined;
  /** Whether this batch created the claim. False if the same token already held the lock. */
  isNew: boolean;
  ttlMs: number;
  until: number;
  checkedFrom: number;
}

export class BatchItems {
  readonly items: AtomicItem[] = [];
  readonly parts: BatchPart[] = [];
  readonly memberships: Membership[] = [];
  /** Size of all records. */
  bytes = 0;
  receivedAt = 0;
  private readonly bySlot = new Map<number, BatchPart>();
  private readonly byMember = new Map<string, Membership>();
  private readonly id = new Uint8Array(BATCH_ID_BYTES);
  /** The key of the batch's stubs, followed by the principal. */
  private stub: Buffer = Buffer.alloc(0);
  private stubKeyLength = 0;
  private namespaceLength = 0;

  add(op: Op, slot: number, owner: string): void {
    const index = this.items.length;
    if (index === 0) this.beginWith(op);
    const size = recordBytes(op);
    this.bytes += size;
    const record = new BatchBytes(new ArrayBuffer(size + BATCH_ID_BYTES));
    writeRecord(record, op);
    record.bytes.set(this.id, size);
    const part = this.partOf(slot, owner);
    const membership = op.sessionLength > 0 ? this.memberOf(op, slot, index) : undefined;
    const item: AtomicItem = {
      index,
      slot,
      part,
      membership,
      record,
      namespaceLength: op.namespaceLength,
      response: undefined,
      isNew: false,
      ttlMs: 0,
      until: 0,
      checkedFrom: 0,
    };
    this.items.push(item);
    part.items.push(item);
  }

  /** The parts grouped by owner, in an order that all processes share. */
  groups(): BatchPart[][] {
    const groups = new Map<string, BatchPart[]>();
    const inOrder = this.parts.toSorted((a, b) => compare(a.owner, b.owner) || a.slot - b.slot);
    for (const part of inOrder) {
      const group = groups.get(part.owner);
      if (group === undefined) groups.set(part.owner, [part]);
      else group.push(part);
    }
    return [...groups.values()];
  }

  /** Fills `op` with the acquire of the item. */
  acquire(op: Op, { record, membership, namespaceLength }: AtomicItem): void {
    readRecord(record, 0, op);
    op.namespaceLength = namespaceLength;
    op.batchAt = record.length;
    op.batchLength = BATCH_ID_BYTES;
    op.set(KindFlag.newStub, false);
    if (membership === undefined) return;
    if (membership.isNew) op.set(KindFlag.newStub);
    op.ttlMs = membership.ttlMs;
  }

  /** Fills `op` with an op on the claim of the item, identified by its token. */
  ofClaim(op: Op, kind: number, { record, namespaceLength }: AtomicItem): void {
    readRecord(record, 0, op);
    const { bytes, keyAt, keyLength, tokenAt, tokenLength, principalAt, principalLength } = op;
    clearOp(op, kind, this.receivedAt);
    op.bytes = bytes;
    op.keyAt = keyAt;
    op.keyLength = keyLength;
    op.namespaceLength = namespaceLength;
    op.tokenAt = tokenAt;
    op.tokenLength = tokenLength;
    op.principalAt = principalAt;
    op.principalLength = principalLength;
  }

  /** Fills `op` with an op on the stub of the batch in a slot. */
  ofStub(op: Op, kind: number, receivedAt: number): void {
    clearOp(op, kind, receivedAt);
    op.bytes = this.stub;
    op.keyAt = 0;
    op.keyLength = this.stubKeyLength;
    op.namespaceLength = this.namespaceLength;
    op.principalAt = this.stubKeyLength;
    op.principalLength = this.stub.length - this.stubKeyLength;
  }

  private beginWith(op: Op): void {
    const { bytes, keyAt, namespaceLength } = op;
    makeToken(this.id, 0);
    this.receivedAt = op.receivedAt;
    this.namespaceLength = namespaceLength;
    const prefix = bytes.subarray(keyAt, keyAt + namespaceLength);
    this.stub = Buffer.concat([prefix, Uint8Array.of(BATCH_KEY), this.id, principalOf(op)]);
    this.stubKeyLength = namespaceLength + 1 + BATCH_ID_BYTES;
  }

  private partOf(slot: number, owner: string): BatchPart {
    let part = this.bySlot.get(slot);
    if (part === undefined) {
      part = { slot, owner, items: [], isSent: false, taken: 0, confirmedFrom: 0, state: 'pending' };
      this.bySlot.set(slot, part);
      this.parts.push(part);
    }
    return part;
  }

  private memberOf(op: Op, slot: number, index: number): Membership {
    const name = SessionName.ofClaim(op);
    const text = `${slot} ${name.text}`;
    let membership = this.byMember.get(text);
    if (membership === undefined) {
      membership = { name, slot, first: index, isNew: false, ttlMs: 0, until: 0 };
      this.byMember.set(text, membership);
      this.memberships.push(membership);
    }
    return membership;
  }
}

function compare(a: string, b: string): number {
  return a < b ? -1 : a > b ? 1 : 0;
}
