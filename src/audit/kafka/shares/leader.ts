/** What the leader of a shard's publishers decides: who has a share, and how far all shares have come. */
import { LIMITS } from '../../../platform/limits.ts';
import type { PublisherReport, PublishingRecord } from '../../../storage/trail/publishers.ts';
import type { Position } from '../../../storage/trail/readers.ts';

/** A member keeps its share unless another process's weight is this many times its own. */
const MEMBER_ADVANTAGE = 1.25;

/** By process. */
type Reports = ReadonlyMap<string, PublisherReport>;

export class Leader {
  private readonly process: string;
  private generations = 0;
  private dividedAt = -Infinity;
  /** Since when each process has been unable to deliver while another one could. */
  private failingSince = new Map<string, number>();

  constructor(process: string) {
    this.process = process;
  }

  /** @param living the reports of all living candidates, including this process */
  nextRecord(record: PublishingRecord | undefined, living: Reports, now: number): PublishingRecord {
    let { generation = '', members = [], position = { revision: 0 } } = record ?? {};
    const shares = members.map((member) => living.get(member)?.share);
    const isReported = shares.length > 0 && shares.every((share) => share?.generation === generation);
    if (isReported) position = slowestOf(shares.map((share) => share!.position));
    if (record?.leader !== this.process) this.failingSince.clear();
    this.timeFailures(living, now);
    // Newcomers wait until the generation has settled. Otherwise a process that keeps crashing would always
    // have a share, and that share would never be published.
    const isSettled = isReported && now - this.dividedAt >= LIMITS.publisherMs / 2;
    const survivors = members.filter((member) => living.has(member));
    const next = isSettled || survivors.length === 0 ? this.choose(survivors, living, now) : survivors;
    if (next.join() !== members.join()) {
      members = next;
      generation = `${this.process}/${++this.generations}`;
      this.dividedAt = now;
    }
    const isStuck = !members.some((member) => living.get(member)!.canDeliver);
    return { leader: this.process, generation, members, position, isStuck };
  }

  private timeFailures(living: Reports, now: number): void {
    const failing = [...living.keys()].filter((process) => !living.get(process)!.canDeliver);
    if (failing.length === living.size) return this.failingSince.clear();
    this.failingSince = new Map(failing.map((process) => [process, this.failingSince.get(process) ?? now]));
  }

  /** The weights add up to the number of processes that the shard keeps busy, and it gets as many publishers. */
  private choose(members: readonly string[], living: Reports, now: number): string[] {
    const isEligible = (process: string): boolean =>
      members.includes(process)
        ? now - (this.failingSince.get(process) ?? now) < LIMITS.publisherFailingMs
        : living.get(process)!.canDeliver;
    const rankOf = (process: string): number =>
      (living.get(process)!.weight + Number.EPSILON) * (members.includes(process) ? MEMBER_ADVANTAGE : 1);
    const ranked = [...living.keys()].sort().sort((a, b) => rankOf(b) - rankOf(a));
    const [first = ranked[0], ...others] = ranked.filter(isEligible);
    const total = [...living.values()].reduce((sum, { weight }) => sum + weight, 0);
    const count = Math.max(1, Math.min(Math.round(total), LIMITS.publishersMax));
    return [first, ...others.filter((process) => living.get(process)!.weight > 0)].slice(0, count).sort();
  }
}

function slowestOf(positions: readonly Position[]): Position {
  return positions.reduce((a, b) =>
    a.history !== b.history ? { revision: 0 } : a.revision <= b.revision ? a : b,
  );
}
