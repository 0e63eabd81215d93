/**
 * Loads the checkpoints of a process that seems to have died, while its leases are still running out. Its
 * successor then has less to read once it may claim the slots.
 *
 *   idle ─ a process is silent, and this term would be its successor ─► reading ─► read
 *     ▲                                                               │         │
 *     └──── the slots are taken over, the process reconnects, or its term stays too long
 *
 * No decision depends on data that was read ahead. A checkpoint never changes, and it is used only if the
 * claimed record still names it. The journal is always read after the claim.
 */
import { longestFailureTimes } from '../../platform/failure-times.ts';
import { LIMITS } from '../../platform/limits.ts';
import { type Arena, Arenas } from '../../lock/table/arena.ts';
import { newestReader } from '../../storage/store.ts';
import type { SlotRecord, TermRecord } from '../../storage/slots/records.ts';
import { Successors } from '../../storage/slots/successors.ts';
import { CheckpointReads } from './checkpoint-reads.ts';
import { successorIn, loadCheckpoints, type Recovered } from './recovery.ts';
import type { SlotView } from '../ownership/slot-view.ts';
import type { Claimed } from './takeover.ts';
import type { ServingShard } from '../serving-shard.ts';
import type { WorkerHost } from '../worker-host.ts';

/** One read-ahead, started when some processes fell silent. */
class Reading {
  /** This worker's term. `suspects` are the terms whose slots are being read. */
  readonly term: string;
  readonly suspects: readonly string[];
  readonly begunAt: number;
  readonly slots: ReadonlySet<number>;
  /** The slots that are loaded and not taken yet, by slot number. */
  readonly loaded = new Map<number, Recovered>();
  /** The arenas of the slots that were taken. */
  readonly arenas = new Set<Arena>();
  isStopped = false;
  ended = Promise.resolve();

  constructor(term: string, suspects: readonly string[], claims: readonly Claimed[], now: number) {
    this.term = term;
    this.suspects = suspects;
    this.slots = new Set(claims.map(({ slot }) => slot));
    this.begunAt = now;
  }
}

export class ReadAhead {
  private readonly shard: ServingShard;
  private readonly host: WorkerHost;
  private readonly view: Pick<SlotView, 'records'>;
  private reading: Reading | undefined;
  /** Terms whose slots were already read ahead, and that have stayed silent since. */
  private tried: readonly string[] = [];
  private restUntil = -Infinity;

  constructor(shard: ServingShard, host: WorkerHost, view: Pick<SlotView, 'records'>) {
    this.shard = shard;
    this.host = host;
    this.view = view;
  }

  /**
   * Call this after each read of the living terms.
   * @param isClaimDue whether the worker is about to claim slots, possibly the ones that were read ahead
   */
  update(term: string, living: ReadonlyMap<string, TermRecord>, isClaimDue: boolean): void {
    const now = this.host.clock.now();
    const suspects = this.suspectsOf(term, living);
    this.tried = this.tried.filter((id) => suspects.includes(id));
    const { reading } = this;
    if (reading !== undefined) {
      const isNeeded = isClaimDue || reading.suspects.some((id) => suspects.includes(id));
      const keepMs = LIMITS.readAheadKeepMs + 2 * longestFailureTimes(living.values()).extraMs;
      if (!isNeeded || reading.term !== term || now - reading.begunAt > keepMs) this.drop();
    } else if (now >= this.restUntil && suspects.length > this.tried.length) {
      const untried = suspects.filter((id) => !this.tried.includes(id));
      this.tried = suspects;
      this.begin(term, untried, now);
    }
  }

  /**
   * Returns the claimed slots that were loaded from the checkpoint that their record still names. Each
   * slot is returned only once.
   */
  async take(term: string, claimed: readonly Claimed[]): Promise<Recovered[]> {
    const { reading } = this;
    if (reading?.term !== term) return [];
    const wanted = claimed.filter(({ slot, direct }) => !direct && reading.slots.has(slot));
    if (wanted.length === 0) return [];
    reading.isStopped = true;
    await reading.ended;
    const taken: Recovered[] = [];
    for (const claim of wanted) {
      const loaded = reading.loaded.get(claim.slot);
      if (loaded === undefined || !hasSameCheckpoint(loaded.claimed.record, claim.record)) continue;
      reading.loaded.delete(claim.slot);
      reading.arenas.add(loaded.slot.arena);
      taken.push({ ...loaded, claimed: claim });
    }
    return taken;
  }

  /** Stops reading, and frees what was not taken. */
  drop(): void {
    const { reading } = this;
    if (reading === undefined) return;
    this.reading = undefined;
    reading.isStopped = true;
    // Arenas from which no slot was taken are garbage-collected as a whole.
    for (const { slot } of reading.loaded.values()) if (reading.arenas.has(slot.arena)) slot.dispose();
    reading.loaded.clear();
    if (reading.arenas.size === 0) this.restUntil = this.host.clock.now() + LIMITS.readAheadRestMs;
  }

  /** Returns the terms of silent processes that `term` would succeed if all silent processes had died. */
  private suspectsOf(term: string, living: ReadonlyMap<string, TermRecord>): string[] {
    const { silent } = this.host;
    const { regions } = this.shard;
    // Across regions, these reads would delay the claims, which use the same slow link.
    if (silent.size === 0 || regions.length > 1) return [];
    const reachable = new Map([...living].filter(([, { process }]) => !silent.has(process)));
    const successors = new Successors(reachable, regions);
    return [...living.keys()].filter((id) => !reachable.has(id) && successors.successorOf(id) === term);
  }

  private begin(term: string, suspects: readonly string[], now: number): void {
    const claims: Claimed[] = [];
    for (const [slot, { record }] of this.view.records) {
      const isSuspect = record.owner !== null && suspects.includes(record.owner);
      if (isSuspect && record.checkpoint !== null) claims.push({ slot, record, direct: false });
    }
    if (claims.length === 0) return;
    this.reading = new Reading(term, suspects, claims, now);
    this.reading.ended = this.read(this.reading, claims);
  }

  private async read(reading: Reading, claims: readonly Claimed[]): Promise<void> {
    try {
      const reads = new CheckpointReads(newestReader(this.shard.store), claims);
      const successor = successorIn(reading.term, this.host, new Arenas());
      for await (const loaded of loadCheckpoints(reads, claims, successor)) {
        reading.loaded.set(loaded.claimed.slot, loaded);
        if (reading.isStopped) return;
      }
    } catch (error) {
      // This is expected if the owner is alive, because it replaces its checkpoints. Any other fault will
      // recur in the takeover.
      this.shard.report.log('debug', 'checkpoints could not be read ahead', error);
    }
  }
}

function hasSameCheckpoint({ checkpoint: a }: SlotRecord, { checkpoint: b }: SlotRecord): boolean {
  return a?.term === b?.term && a?.seq === b?.seq;
}
