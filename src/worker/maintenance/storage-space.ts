/**
 * Watches how full a shard's store is.
 *
 *   enough ──over half of the quota in use──► low: acquires are refused, so that
 *     ▲                                       releases still fit, and the journal
 *     │                                       is kept as short as possible
 *     │                                         │
 *     └──under half, and no alarm───────────────┴─► full: etcd has raised its alarm
 *                                                   NOSPACE and accepts only deletions
 *                                                   until an operator disarms it, or the
 *                                                   disk of an embedded shard is full
 */
import { LIMITS } from '../../platform/limits.ts';
import type { ShardStatus, ShardStore } from '../../storage/store.ts';
import type { ShardReport } from '../shard-report.ts';

const MiB = 1024 ** 2;

export class StorageSpace {
  state: 'enough' | 'low' | 'full' = 'enough';
  /** This worker's share of the bytes that may be in use before acquires are refused. */
  shareBytes = Infinity;
  private readonly store: ShardStore;
  private readonly report: Pick<ShardReport, 'log'> | undefined;
  /** Advice that has been logged. */
  private readonly given = new Set<string>();

  /** @param report undefined: another worker of the process logs this */
  constructor(store: ShardStore, report: Pick<ShardReport, 'log'> | undefined) {
    this.store = store;
    this.report = report;
  }

  /** The store refused a write because it is full. */
  writeRejected(): void {
    this.enter('full', 'etcd is full');
  }

  /** Reads the state of the store. @param workers how many workers share it */
  async check(workers: number): Promise<void> {
    const status = await this.store.status();
    const { quotaBytes, bytesInUse, noSpace } = status;
    this.shareBytes = quotaBytes > 0 ? quotaBytes / 2 / workers : Infinity;
    this.adviseOn(status, workers);
    const quota = quotaBytes > 0 ? ` of the quota of ${mib(quotaBytes)}` : '';
    const used = `${mib(bytesInUse)}${quota} are in use`;
    if (noSpace) this.enter('full', 'etcd has raised its alarm NOSPACE');
    else if (quotaBytes > 0 && bytesInUse > quotaBytes / 2) this.enter('low', used);
    else this.enter('enough', used);
  }

  private enter(state: StorageSpace['state'], why: string): void {
    if (this.state === state) return;
    this.state = state;
    if (state === 'enough') {
      this.report?.log('info', `there is enough space again, acquires are served: ${why}`);
      return;
    }
    if (this.store.engine === 'embedded') {
      const effect = 'locks of this shard can be neither granted nor released until it has space';
      this.report?.log('warn', `the disk is full: ${effect}: docs/operating/shards.md, "Disk space"`);
      return;
    }
    const effect =
      state === 'low'
        ? 'acquires are refused (overloaded) until less than half is in use'
        : 'no lock can be granted or released there until the alarm is disarmed';
    this.report?.log('warn', `${why}: ${effect}: docs/operating/etcd.md, "When etcd is full"`);
  }

  /** Warns about settings that would cause an outage later. */
  private adviseOn({ quotaBytes, version, isDenied }: ShardStatus, workers: number): void {
    if (this.store.engine !== 'etcd') return;
    const least = 2 * workers * LIMITS.workerSpaceBytesMin;
    if (isDenied)
      this.warnOnce(
        'this etcd tells its size only to users with the role root, so it can fill up without a warning: ' +
          'upgrade to 3.5.32, 3.6.12 or newer (docs/operating/etcd.md, "An etcd user of its own")',
      );
    else if (quotaBytes === 0)
      this.warnOnce(
        `etcd ${version} does not report its quota, so it can get full without a warning: set quotaBytes ` +
          `for this shard in the shards file to its --quota-backend-bytes (2147483648 where that is not set)`,
      );
    else if (quotaBytes < least)
      this.warnOnce(
        `the quota of this etcd, ${mib(quotaBytes)}, is small for ${workers} lanes: acquires may be refused ` +
          `(overloaded) under load. Start etcd with --quota-backend-bytes=${least} or more`,
      );
  }

  private warnOnce(advice: string): void {
    if (this.given.has(advice)) return;
    this.given.add(advice);
    this.report?.log('warn', advice);
  }
}

function mib(bytes: number): string {
  return `${Math.round(bytes / MiB)} MiB`;
}
