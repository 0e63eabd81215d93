/**
 * Tells a worker's quotas what is used elsewhere. The workers of a process broadcast their usage to each
 * other, and the first one exchanges the total with the other processes (usage-exchange.ts).
 */
import { emptyReport, type UsageReport } from '../../lock/table/usage.ts';
import { LIMITS } from '../../platform/limits.ts';
import type { Quotas } from '../ops/quotas.ts';
import type { WorkerWith } from '../shard/dependencies.ts';
import type { UsageMessage } from '../shard/sibling-messages.ts';
import { entriesOf, sumOf, type UsageEntries } from '../shard/usage/records.ts';
import { socketsElsewhere } from '../shard/usage/socket-exchange.ts';
import { UsageExchange } from '../shard/usage/usage-exchange.ts';
import type { ShardWith } from '../term/shard-with.ts';

/** The shortest time between two broadcasts of a worker's usage in its process: about one idle tick. */
const USAGE_BROADCAST_MS = 150;

type Shard = ShardWith<'store' | 'place' | 'currentTerm'>;

interface UsageHost extends WorkerWith<'worker' | 'process' | 'clock' | 'emit' | 'broadcast'> {
  readonly shards: readonly Shard[];
  readonly quotas: Quotas | undefined;
}

export class ProcessUsage {
  private readonly host: UsageHost;
  private readonly others: UsageExchange;
  /** By the worker's number: its last broadcast, and when that arrived. */
  private readonly siblings = new Map<number, { readonly usage: UsageEntries; readonly at: number }>();
  /** The shards in which the last exchange failed. */
  private readonly failing = new WeakSet<Shard>();
  private ofOtherProcesses = emptyReport();
  private haveSiblingsChanged = false;
  private checkedAt = -Infinity;
  private sent = { json: '', at: -Infinity };

  constructor(host: UsageHost) {
    this.host = host;
    this.others = new UsageExchange(host.process, host.clock);
  }

  tick(now: number): void {
    const { broadcast, worker } = this.host;
    const isDue = now - this.checkedAt >= USAGE_BROADCAST_MS;
    if (this.host.quotas === undefined || broadcast === undefined || !isDue) return;
    this.checkedAt = now;
    for (const [sibling, { at }] of this.siblings) {
      // A worker that hangs loses its leases, and its successors then count its locks.
      if (now - at > LIMITS.leaseTtlMs) this.haveSiblingsChanged = this.siblings.delete(sibling);
    }
    if (this.haveSiblingsChanged) this.updateQuotas();
    const usage = entriesOf(this.ofThisWorker());
    const json = JSON.stringify(usage);
    if (json === this.sent.json && now - this.sent.at < LIMITS.leaseTtlMs / 2) return;
    this.sent = { json, at: now };
    broadcast({ kind: 'workerUsage', worker, usage });
  }

  receive(message: UsageMessage): void {
    if (message.kind === 'otherProcessesUsage') {
      this.ofOtherProcesses = message.usage;
      return this.updateQuotas();
    }
    this.siblings.set(message.worker, { usage: message.usage, at: this.host.clock.now() });
    this.haveSiblingsChanged = true;
  }

  /** Whether `exchange` has something to do in this shard. */
  isActiveIn(shard: Shard): boolean {
    if (this.host.worker !== 0 || shard.currentTerm === undefined) return false;
    return this.others.hasRecordIn(shard.store) || this.uses(shard);
  }

  /** If this fails, the last known usage of the other processes stays in effect. @throws ShardError */
  async exchange(shard: Shard): Promise<void> {
    if (!this.uses(shard)) return this.others.withdraw(shard.store);
    const own = this.plusSiblings(this.ofThisWorker());
    try {
      this.ofOtherProcesses = await this.others.exchange(shard.store, shard.currentTerm!.lease, own);
      this.failing.delete(shard);
    } catch (error) {
      this.failing.add(shard);
      throw error;
    }
    this.updateQuotas();
    const usage = this.ofOtherProcesses;
    const { broadcast, emit } = this.host;
    broadcast?.({ kind: 'otherProcessesUsage', usage });
    emit(socketsElsewhere(usage));
  }

  /** All processes use the first working shards of each place, by name. */
  private uses(shard: Shard): boolean {
    if (this.host.quotas === undefined) return false;
    const earlier = this.host.shards.filter(
      ({ place, store }) => place === shard.place && store.name < shard.store.name,
    );
    const working = earlier.filter((one) => one.currentTerm !== undefined && !this.failing.has(one));
    return working.length < LIMITS.usageShards;
  }

  private ofThisWorker(): UsageReport {
    const { principals, namespaces } = this.host.quotas!.usage;
    return { principals: principals.report(), namespaces: namespaces.report() };
  }

  private plusSiblings(report: UsageReport): UsageReport {
    return sumOf([report, ...Array.from(this.siblings.values(), ({ usage }) => usage)]);
  }

  private updateQuotas(): void {
    this.haveSiblingsChanged = false;
    this.host.quotas?.setElsewhere(this.plusSiblings(this.ofOtherProcesses));
  }
}
