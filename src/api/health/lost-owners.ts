/**
 * Remembers the owners that vanished without announcing a stop: the field `lost` of `/v1/cluster`.
 *
 *   present ─┬─ its terms end after it showed `leaving` ─► forgotten
 *      ▲     └─ its terms end otherwise ─► lost ─┬─ its region has as many owners as before ─► forgotten
 *      │                                         ├─ LOST_OWNER_MS pass ─► forgotten
 *      └──────────── its address returns ────────┘
 *
 * Owners are known by address, because a restart changes the id.
 */
import type { Clock } from '../../platform/clock.ts';
import type { LostProcess } from '../../protocol/responses.ts';
import type { TermInfo } from '../../worker/channel/messages.ts';

export const LOST_OWNER_MS = 15 * 60_000;
/** Twice the owners of the largest cluster. The oldest entries give way. */
const LOST_OWNERS_MAX = 256;

interface LivingTerm {
  readonly shard: number;
  readonly info: TermInfo;
}

interface Lost {
  readonly process: LostProcess;
  /** Monotonic ms. */
  readonly endsAt: number;
}

export class LostOwners {
  private readonly self: string;
  private readonly clock: Clock;
  /** By address: the terms of the owner when it was last seen in a readable shard. */
  private readonly present = new Map<string, readonly LivingTerm[]>();
  /** By address, oldest first. */
  private readonly lost = new Map<string, Lost>();
  /** By region: its present and lost owners when the last one was lost. */
  private readonly expected = new Map<string | undefined, number>();
  /** The ids of the processes that have announced their stop. An unreadable shard may still show them as serving. */
  private stopping = new Set<string>();

  /** @param self this process's address */
  constructor(self: string, clock: Clock) {
    this.self = self;
    this.clock = clock;
  }

  /** Oldest first. */
  list(): LostProcess[] {
    const now = this.clock.now();
    for (const [address, { endsAt }] of this.lost) if (endsAt <= now) this.lost.delete(address);
    return Array.from(this.lost.values(), ({ process }) => process);
  }

  /** @param isReadable false for a shard whose terms are those of an old read */
  update(ofMap: Iterable<LivingTerm>, isReadable: (shard: number) => boolean): void {
    // The owner map clears the `info` of a term when it ends.
    const living = Array.from(ofMap, ({ shard, info }) => ({ shard, info }));
    for (const { info } of living) if (info.state === 'leaving') this.stopping.add(info.process);
    const current = Map.groupBy(living, ({ info }) => info.address);
    for (const [address, terms] of current) {
      if (terms.some(({ shard }) => isReadable(shard))) this.present.set(address, terms);
      else current.delete(address);
    }
    for (const address of current.keys()) this.lost.delete(address);
    for (const [address, terms] of this.present) {
      if (current.has(address) || address === this.self) continue;
      if (terms.some(({ shard }) => isReadable(shard))) this.vanished(address, terms);
    }
    this.stopping = this.stopping.intersection(new Set(living.map(({ info }) => info.process)));
    this.forgetReplaced();
  }

  private vanished(address: string, terms: readonly LivingTerm[]): void {
    this.present.delete(address);
    const term = terms.find(({ info }) => !this.stopping.has(info.process));
    if (term === undefined) return;
    const { process: id, version, region } = term.info;
    const at = new Date(this.clock.wallMs()).toISOString();
    const process = { id, address, version, region, at };
    this.lost.set(address, { process, endsAt: this.clock.now() + LOST_OWNER_MS });
    if (this.lost.size > LOST_OWNERS_MAX) this.lost.delete(this.list()[0].address);
    this.expected.set(region, this.presentIn(region) + this.lostIn(region).length);
  }

  /** Counts the owners, so that a newcomer that replaces a cleanly stopped one ends no entry. */
  private forgetReplaced(): void {
    for (const [region, expected] of this.expected) {
      const lost = this.lostIn(region);
      const lacking = Math.max(0, expected - this.presentIn(region));
      while (lost.length > lacking) this.lost.delete(lost.shift()!.address);
      if (lost.length === 0) this.expected.delete(region);
    }
  }

  private presentIn(region: string | undefined): number {
    return [...this.present.values()].filter(([{ info }]) => info.region === region).length;
  }

  private lostIn(region: string | undefined): LostProcess[] {
    return this.list().filter((process) => process.region === region);
  }
}
