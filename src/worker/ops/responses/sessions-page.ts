/** Collects the sessions of one owner that have their homes in this worker's slots of one shard. */
import type { Slot } from '../../../lock/slot.ts';
import { sessionIdAt, sessionIdLength } from '../../../lock/table/stubs.ts';
import type { Op } from '../../../platform/op.ts';
import { addSessionFilter, beginListPage, endListPage } from '../../../protocol/binary/page.ts';
import type { SessionsQuery } from '../../../protocol/binary/queries.ts';
import { OpResponse, writeResponse } from '../../../protocol/binary/response.ts';
import { addSession, SESSION_FILTER_BYTES } from '../../../protocol/binary/session-filter.ts';
import { GrowingBytes } from '../../../protocol/bytes.ts';
import type { Round } from './round.ts';

const response = new OpResponse();

export class SessionsPage {
  /** The slot to add or skip next. */
  nextSlot = 0;
  private readonly op: Op;
  private readonly owner: Uint8Array;
  private readonly slots: number;
  private readonly filter = new Uint8Array(SESSION_FILTER_BYTES);
  private readonly covered: number[] = [];

  /** @param slots how many slots the cluster has */
  constructor(op: Op, { owner }: SessionsQuery, slots: number) {
    this.op = op;
    this.owner = owner;
    this.slots = slots;
  }

  get isComplete(): boolean {
    return this.nextSlot >= this.slots;
  }

  skip(): void {
    this.nextSlot++;
  }

  add(slot: Slot): void {
    const { owner, filter } = this;
    const { arena, bytes } = slot.claims;
    this.covered.push(this.nextSlot++);
    if (!slot.hasExtras) return;
    for (const row of slot.extras.sessionSlots.keys())
      if (slot.hasOwner(row, owner, 0, owner.length))
        addSession(filter, bytes, sessionIdAt(arena, row), sessionIdLength(arena, row));
  }

  /** Writes the page into `round`. Returns what it will cost to render, which is nothing. */
  respond(round: Round): number {
    const page = new GrowingBytes();
    beginListPage(page);
    addSessionFilter(page, this.filter);
    response.id = this.op.id;
    endListPage(page, this.slots, this.covered, response, true);
    round.add(this.op, 0, 0, writeResponse(round.responses, response));
    return 0;
  }
}
