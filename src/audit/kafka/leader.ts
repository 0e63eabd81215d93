/** What the leader of the publishers decides: who has a share, and how far all shares have come. */
import { LIMITS } from '../../platform/limits.ts';
import {
  type PublisherRecord,
  type PublisherReport,
  type Sharing,
  sharingOf,
} from '../../storage/trail/publishers.ts';
import { type Bookmark, bookmarkOf, type Position, positionIn } from '../../storage/trail/readers.ts';

export class Leader {
  private readonly process: string;
  private generations = 0;
  private dividedAt = -Infinity;

  constructor(process: string) {
    this.process = process;
  }

  /** @param living the reports of all living processes, including this one */
  nextRecord(
    record: PublisherRecord | undefined,
    living: ReadonlyMap<string, PublisherReport>,
    now: number,
  ): PublisherRecord {
    const sharing = sharingOf(record);
    const reports = (sharing?.members ?? []).map((member) => living.get(member));
    const isReported = reports.length > 0 && reports.every((one) => one?.generation === sharing?.generation);
    const { positions, histories } = isReported
      ? slowestOf(reports as PublisherReport[])
      : (record ?? { positions: {}, histories: {} });
    const own = sharing?.leader === this.process ? sharing : undefined;
    const isSettled = isReported && now - this.dividedAt >= LIMITS.publisherMs / 2;
    const divided = this.divide(own, [...living.keys()], isSettled);
    if (divided !== own) this.dividedAt = now;
    return { process: this.process, positions, histories, sharing: divided };
  }

  /** @param isSettled all members have been working in this generation for a while */
  private divide(sharing: Sharing | undefined, living: readonly string[], isSettled: boolean): Sharing {
    let members = living.toSorted().slice(0, LIMITS.publishersMax);
    if (sharing !== undefined) {
      const survivors = sharing.members.filter((member) => living.includes(member));
      // Newcomers wait until the generation has settled. Otherwise a process that keeps crashing would
      // always have a share, and that share would never be published.
      if (survivors.length === sharing.members.length) {
        if (!isSettled || members.length === survivors.length) return sharing;
      } else if (survivors.length > 0) members = survivors;
    }
    return { leader: this.process, generation: `${this.process}/${++this.generations}`, members };
  }
}

function slowestOf(bookmarks: readonly Bookmark[]): Bookmark {
  const shards = new Set(bookmarks.flatMap(({ positions }) => Object.keys(positions)));
  const slowest = (shard: string): Position =>
    bookmarks
      .map((bookmark) => positionIn(bookmark, shard))
      .reduce((a, b) => (a.history !== b.history ? { revision: 0 } : a.revision <= b.revision ? a : b));
  return bookmarkOf([...shards].sort().map((shard) => [shard, slowest(shard)]));
}
