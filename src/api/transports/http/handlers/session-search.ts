/**
 * Collects the sessions of one owner from all terms, as a filter for a listing (protocol/binary/session-filter.ts).
 * The filter only saves work. So if a term fails or a slot is moving, there is none.
 */
import { readListCover, readSessionFilter } from '../../../../protocol/binary/page.ts';
import { queryOp } from '../../../../protocol/binary/queries.ts';
import { OpResponse, readResponse, type ResponseBytes } from '../../../../protocol/binary/response.ts';
import { SESSION_FILTER_BYTES } from '../../../../protocol/binary/session-filter.ts';
import type { Connection } from '../../../connections/connections.ts';
import type { HttpContext } from './ops.ts';
import { queryTerms } from './term-queries.ts';

const response = new OpResponse();

interface Waiting {
  /** Called once, unless `leave` comes first. */
  begin(filter: Uint8Array | undefined): void;
}

export class SessionSearch implements Connection {
  private readonly context: HttpContext;
  private readonly receivedAt: number;
  private readonly listing: Waiting;
  private readonly number: number;
  private readonly filter = new Uint8Array(SESSION_FILTER_BYTES);
  private readonly covered = new Set<number>();
  /** The terms that have yet to respond. */
  private left = 0;

  constructor(context: HttpContext, receivedAt: number, listing: Waiting) {
    this.context = context;
    this.receivedAt = receivedAt;
    this.listing = listing;
    this.number = context.connections.add(this);
  }

  ask(owner: Uint8Array): void {
    const { routing, connections } = this.context;
    const shares = routing.shares();
    if (shares.length === 0 || connections.full(shares.length)) return this.end(undefined);
    this.left = shares.length;
    connections.open += shares.length;
    const op = queryOp({ type: 'sessions', owner });
    op.connection = this.number;
    op.receivedAt = this.receivedAt;
    if (queryTerms(routing, op, shares, () => this.left === 0) !== undefined) this.end(undefined);
  }

  responses(source: ResponseBytes, from: number, end: number): void {
    for (let at = from; at < end && this.left > 0;) {
      at = readResponse(source, at, response);
      if (response.code !== 0) return this.end(undefined);
      const pageEnd = response.detailAt + response.detailLength;
      const coverAt = readSessionFilter(source, response.detailAt, pageEnd, this.filter);
      for (const slot of readListCover(source, coverAt, pageEnd)) this.covered.add(slot);
      this.context.connections.open--;
      if (--this.left === 0) this.end(this.hasGap() ? undefined : this.filter);
    }
  }

  reject(): void {
    this.end(undefined);
  }

  flush(): void {}

  /** The listing has the time limit, and calls `leave`. */
  sweep(): void {}

  shutDown(): void {}

  leave(): void {
    this.context.connections.remove(this.number);
    this.context.connections.open -= this.left;
    this.left = 0;
  }

  private hasGap(): boolean {
    const { routing } = this.context;
    for (let slot = 0; slot < routing.slots; slot++)
      if (routing.hasSlot(slot) && !this.covered.has(slot)) return true;
    return false;
  }

  private end(filter: Uint8Array | undefined): void {
    this.leave();
    this.listing.begin(filter);
  }
}
