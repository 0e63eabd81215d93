/** Starts the scan that an op of kind `list` asks for, and sends its response. */
import { CODES } from '../../../platform/errors.ts';
import type { Op } from '../../../platform/op.ts';
import type { ScanQuery } from '../../../protocol/binary/queries.ts';
import type { WorkerWith } from '../../shard/dependencies.ts';
import type { ShardWith } from '../../term/shard-with.ts';
import type { Activity } from '../activity/activity.ts';
import { LongestHeld } from '../activity/longest-held.ts';
import type { OpIntake } from '../op-intake.ts';
import { reject } from '../responses/decide.ts';
import { JobsPage } from '../responses/job-pages.ts';
import { ListingPage } from '../responses/listing.ts';
import { respondWithQueue } from '../responses/queue-response.ts';
import type { Round } from '../responses/round.ts';
import { SessionsPage } from '../responses/sessions-page.ts';
import { respondWithTop } from '../responses/top-response.ts';
import { respondWithWaits } from '../responses/waits-response.ts';
import type { SlotRegistry } from '../slots/slot-registry.ts';
import type { Scan, Scanner } from './scans.ts';

interface Shard extends ShardWith<'ownedSlots' | 'currentTerm'> {
  readonly intake: Pick<OpIntake, 'rejections' | 'roundForListing'>;
  sendDue(): void;
}

interface Host extends WorkerWith<'clock'> {
  readonly shards: readonly Shard[];
  readonly slots: Pick<SlotRegistry, 'served' | 'servedAt' | 'restarts'>;
  readonly activity: Activity;
}

export class SlotScanner implements Scanner {
  private readonly host: Host;
  private readonly longestHeld = new LongestHeld();

  constructor(host: Host) {
    this.host = host;
  }

  begin(op: Op, query: ScanQuery): Scan {
    const { activity, clock, slots } = this.host;
    const { length } = slots.served.owned;
    if (query.type === 'list') return this.list(op, new ListingPage(op, query, length));
    if (query.type === 'jobs') return this.list(op, new JobsPage(op, query, length, clock.wallMs()));
    if (query.type === 'sessions') return this.list(op, new SessionsPage(op, query, length));
    const servedSlot = (number: number) => slots.served.owned[number]?.slot;
    if (query.type === 'queue') return respondWithQueue(this.rejectionsOf(op), op, query, servedSlot);
    const armedSlot = (number: number) => slots.restarts.complete(servedSlot(number));
    const worker = {
      activity,
      clock,
      longestHeld: this.longestHeld,
      slots: length,
      servedAt: slots.servedAt,
      servedSlot,
      armedSlot,
    };
    if (query.type === 'waits') return respondWithWaits(this.rejectionsOf(op), op, query, worker);
    return respondWithTop(this.rejectionsOf(op), op, query, worker);
  }

  rejectAsOverloaded(op: Op): void {
    reject(this.rejectionsOf(op), op, CODES.overloaded.wire);
  }

  flush(): void {
    for (const shard of this.host.shards) shard.sendDue();
  }

  /**
   * The page may show effects that are not committed yet. Its round trip confirms them, but only if the term is still
   * the one that decided them.
   */
  private *list(op: Op, page: ListingPage | JobsPage | SessionsPage): Scan {
    const { clock, shards, slots } = this.host;
    const shard = shards[op.queriedShard];
    const { currentTerm: term, intake } = shard;
    const mayBegin = intake.roundForListing(clock.now()) !== undefined;
    const isValid = (): boolean => mayBegin && shard.currentTerm === term;
    while (isValid() && !page.isComplete) {
      const slot = slots.restarts.complete(shard.ownedSlots.get(page.nextSlot)?.slot);
      if (slot === undefined) page.skip();
      else page.add(slot, clock.now());
      if (slot !== undefined && (slot.count > 0 || slot.jobs !== undefined)) yield;
    }
    const round = intake.roundForListing(clock.now());
    if (isValid() && round !== undefined) return page.respond(round, clock.now());
    reject(intake.rejections, op, CODES.shard_unavailable.wire);
    return 0;
  }

  /** For responses that need no round trip. */
  private rejectionsOf(op: Op): Round {
    return this.host.shards[op.queriedShard].intake.rejections;
  }
}
