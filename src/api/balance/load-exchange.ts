/**
 * Tells each process the load of the others in its region. All of them report to the same owner, which responds
 * with the latest reports. Gateways have no links to each other, and this way the shards get no writes.
 */
import type { Clock } from '../../platform/clock.ts';
import { LIMITS } from '../../platform/limits.ts';
import type { TermInfo } from '../../worker/channel/messages.ts';

export interface LoadReport {
  readonly process: string;
  readonly region?: string | undefined;
  /** Open WebSockets of clients. */
  readonly sockets: number;
  /** HTTP requests per interval. Not every build of uWebSockets.js can count their connections. */
  readonly requests: number;
}

interface LoadCall {
  readonly kind: 'load';
  readonly report: LoadReport;
}

export interface LoadResult {
  readonly others: readonly LoadReport[];
}

interface Owners {
  living(): Iterable<{ readonly info: TermInfo }>;
  call(owner: TermInfo, call: LoadCall): Promise<LoadResult>;
}

export class LoadExchange {
  private readonly owners: Owners;
  private readonly clock: Clock;
  /** By process id. Empty unless this process collects the reports. */
  private readonly collected = new Map<string, { readonly report: LoadReport; readonly at: number }>();

  constructor(owners: Owners, clock: Clock) {
    this.owners = owners;
    this.clock = clock;
  }

  /** Returns the reports of the others. Rejects if the collecting owner can't be reached. */
  async exchange(report: LoadReport): Promise<readonly LoadReport[]> {
    const owner = this.collectorOf(report.region);
    if (owner === undefined) return [];
    if (owner.process === report.process) return this.collect(report).others;
    return (await this.owners.call(owner, { kind: 'load', report })).others;
  }

  /** The collecting owner's end of `exchange`, in JSON. Returns undefined for any other call. */
  serve(json: string): string | undefined {
    try {
      const { kind, report } = JSON.parse(json) as LoadCall;
      return kind === 'load' ? JSON.stringify(this.collect(report)) : undefined;
    } catch {
      // The handler of the other calls reports malformed ones.
      return undefined;
    }
  }

  private collect(report: LoadReport): LoadResult {
    const now = this.clock.now();
    const others: LoadReport[] = [];
    for (const [process, { report: other, at }] of this.collected) {
      if (now - at > LIMITS.loadReportMs) this.collected.delete(process);
      else if (process !== report.process && other.region === report.region) others.push(other);
    }
    this.collected.set(report.process, { report, at: now });
    return { others };
  }

  /** Returns the owner with the first address, in the region if it has one. */
  private collectorOf(region: string | undefined): TermInfo | undefined {
    const living = Array.from(this.owners.living(), ({ info }) => info);
    const distance = (owner: TermInfo): number => Number(owner.region !== region);
    return living.sort((a, b) => distance(a) - distance(b) || (a.address < b.address ? -1 : 1))[0];
  }
}
