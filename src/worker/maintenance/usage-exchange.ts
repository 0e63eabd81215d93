/**
 * Publishes the quota usage of principals and namespaces in this worker's slots, and reads the usage that
 * all other workers have published. Each worker has one key, bound to the lease of its term.
 *
 *   write own counts, if they changed ─► read those of others ─► pause ─┐
 *     ▲                                                                 │
 *     └──────────────── every LIMITS.usageEveryMs ──────────────────────┘
 */
import { Buffer } from 'node:buffer';
import { sleep } from '../../platform/clock.ts';
import { LIMITS } from '../../platform/limits.ts';
import { emptyReport, type Scope, SCOPES, type UsageReport } from '../../lock/table/usage.ts';
import { type Counts, SOCKETS } from '../../lock/table/usage-table.ts';
import { eachEntry } from '../../storage/store.ts';
import { USAGE_PREFIX, usageKey } from '../../storage/slots/records.ts';
import type { BackgroundTasks } from './background-tasks.ts';
import type { ServingShard } from '../serving-shard.ts';
import type { WorkerHost } from '../worker-host.ts';

type UsageRecord = Readonly<Record<Scope, readonly (readonly [string, Counts])[]>>;

export class UsageExchange {
  private readonly host: WorkerHost;
  private lastWritten = '';
  private isRunning = false;

  constructor(host: WorkerHost) {
    this.host = host;
  }

  start(): void {
    if (this.isRunning) return;
    this.isRunning = true;
    void this.run();
  }

  stop(): void {
    this.isRunning = false;
  }

  private get shard(): ServingShard | undefined {
    return this.host.shards.find(({ currentTerm }) => currentTerm !== undefined);
  }

  private async run(): Promise<void> {
    let tasks: BackgroundTasks | undefined;
    while (this.isRunning) {
      const current = this.shard?.report.tasks;
      if (current !== tasks) tasks?.clear('usage_exchange');
      tasks = current;
      try {
        await this.exchange();
        tasks?.succeeded('usage_exchange');
      } catch (error) {
        // The last known usage of the other workers stays in effect.
        tasks?.failed('usage_exchange', error);
        this.lastWritten = '';
      }
      await sleep(this.host.clock, LIMITS.usageEveryMs);
    }
  }

  private async exchange(): Promise<void> {
    const { quotas } = this.host;
    const { shard } = this;
    const term = shard?.currentTerm;
    if (quotas === undefined || shard === undefined || term === undefined) return;
    const key = usageKey(this.host.process.id, this.host.worker);
    const value = JSON.stringify({
      principals: largest(quotas.usage.principals.report()),
      namespaces: largest(quotas.usage.namespaces.report()),
    } satisfies UsageRecord);
    const written = term.id + value;
    if (written !== this.lastWritten) {
      const change = { put: key, value: Buffer.from(value) };
      await shard.store.txn({
        compares: [],
        changes: [term.lease === '' ? change : { ...change, lease: term.lease }],
      });
      this.lastWritten = written;
    }
    const elsewhere = emptyReport();
    await eachEntry(shard.store, USAGE_PREFIX, {}, (entry) => {
      if (entry.key !== key) add(elsewhere, JSON.parse(Buffer.from(entry.value).toString()) as UsageRecord);
    });
    quotas.setElsewhere(elsewhere);
    if (this.host.worker !== 0) return;
    const sockets = (scope: Scope): Map<string, number> =>
      new Map(Array.from(elsewhere[scope], ([name, counts]) => [name, counts[SOCKETS]]));
    this.host.dependencies.emit({
      kind: 'socketsElsewhere',
      principals: sockets('principals'),
      namespaces: sockets('namespaces'),
    });
  }
}

function add(sum: UsageReport, record: UsageRecord): void {
  for (const scope of SCOPES) {
    for (const [name, counts] of record[scope]) {
      const before = sum[scope].get(name);
      sum[scope].set(
        name,
        before === undefined ? counts : (counts.map((count, i) => count + before[i]) as Counts),
      );
    }
  }
}

/**
 * Keeps only the largest counts, so that the record stays small. An entry with small counts is far from
 * its quota.
 */
function largest(counts: ReadonlyMap<string, Counts>): [string, Counts][] {
  const all = [...counts];
  if (all.length <= LIMITS.usageEntriesMax) return all;
  const total = ([, counts]: [string, Counts]): number => counts.reduce((sum, count) => sum + count, 0);
  return all.sort((a, b) => total(b) - total(a)).slice(0, LIMITS.usageEntriesMax);
}
