/**
 * Evens out the clients' connections among the processes of a region (docs/operating/cluster.md). A process with
 * more than its share asks WebSocket clients to move, and ends HTTP connections after a response.
 */
import { hasFreeDescriptor } from '../../platform/resources/descriptors.ts';
import { LIMITS } from '../../platform/limits.ts';
import { type CallingFront, callOwner } from '../relay/owner-call.ts';
import { type LoadResult, LoadExchange, type LoadReport } from './load-exchange.ts';
import { movesBelow, Pace, REQUESTS, SOCKETS } from './pace.ts';
import type { Log } from '../../platform/log.ts';
import type { ProcessIdentity } from '../../worker/channel/messages.ts';
import type { ClusterView } from '../health/cluster.ts';

interface BalancedFront extends CallingFront {
  readonly cluster: Pick<ClusterView, 'readiness'>;
  readonly settings: CallingFront['settings'] & {
    readonly identity: ProcessIdentity;
    readonly log: Log<'info'>;
  };
}

interface Sockets {
  readonly clients: number;
  /** Returns how many clients it has asked. */
  askToMove(count: number, below: number): number;
}

/** Spreads the moves of one kind of connection evenly over each interval. */
class Moves {
  perInterval = 0;
  /** Starts at random, so that the processes don't all act at the same moment. */
  due = Math.random();

  advance(elapsedMs: number): void {
    const added = this.perInterval * Math.min(1, elapsedMs / LIMITS.balanceIntervalMs);
    this.due = Math.min(this.due + added, this.perInterval + 1);
  }

  take(most: number): number {
    const count = this.perInterval > 0 ? Math.min(most, Math.floor(this.due)) : 0;
    this.due -= count;
    return count;
  }
}

export class Balancer {
  /** Totals since the start, for the metrics. */
  readonly counts = { moveRequests: 0, httpCloses: 0, errors: 0 };
  readonly loads: LoadExchange;
  private readonly core: BalancedFront;
  private readonly isOn: boolean;
  private readonly socketPace = new Pace(SOCKETS);
  private readonly httpPace = new Pace(REQUESTS);
  private readonly socketMoves = new Moves();
  private readonly httpMoves = new Moves();
  /** HTTP requests since `reportedAt`. */
  private requests = 0;
  private reportedAt: number;
  private sweptAt: number;
  private isReporting = false;
  private isFailing = false;

  /** @param isOn if false, the process only collects the reports of others */
  constructor(core: BalancedFront, isOn: boolean) {
    this.core = core;
    this.isOn = isOn;
    this.loads = new LoadExchange(
      {
        // A shard that is down keeps listing the processes that have ended since.
        living: () =>
          [...core.routing.map.living()].filter(({ shard }) => !core.routing.map.isShardDown[shard]),
        call: (owner, call) =>
          callOwner(
            core,
            owner,
            call,
            (cause) => new Error(`${owner.address}: ${cause}`),
          ) as Promise<LoadResult>,
      },
      core.settings.clock,
    );
    this.reportedAt = this.sweptAt = core.settings.clock.now();
  }

  /** Counts a response to an HTTP request of the API. Returns whether its connection should end with it. */
  endsConnection(): boolean {
    this.requests++;
    // A client that knows only this process must be able to connect again.
    if (this.httpMoves.take(1) === 0 || !hasFreeDescriptor()) return false;
    this.counts.httpCloses++;
    return true;
  }

  /** Call this several times per second, until the process begins to stop. */
  sweep(now: number, sockets: Sockets): void {
    if (!this.isOn) return;
    this.socketMoves.advance(now - this.sweptAt);
    this.httpMoves.advance(now - this.sweptAt);
    this.sweptAt = now;
    const count = this.socketMoves.take(Infinity);
    if (count > 0) this.counts.moveRequests += sockets.askToMove(count, movesBelow(sockets.clients));
    if (now - this.reportedAt >= LIMITS.balanceIntervalMs && !this.isReporting)
      this.report(now, sockets.clients);
  }

  private report(now: number, sockets: number): void {
    const { id: process, region } = this.core.settings.identity;
    const requests = Math.round((this.requests * LIMITS.balanceIntervalMs) / (now - this.reportedAt));
    this.requests = this.socketMoves.perInterval = this.httpMoves.perInterval = 0;
    this.reportedAt = now;
    // Without its report, the others send no clients to this process.
    if (!this.core.cluster.readiness().ready) return;
    const own = { process, region, sockets, requests };
    this.isReporting = true;
    void this.loads
      .exchange(own)
      .then((others) => this.plan(own, others))
      .catch((error: Error) => this.failed(error))
      .finally(() => (this.isReporting = false));
  }

  private plan(own: LoadReport, others: readonly LoadReport[]): void {
    const next = (pace: Pace, load: 'sockets' | 'requests'): number =>
      pace.next(own[load], new Map(others.map((other) => [other.process, other[load]])));
    this.socketMoves.perInterval = next(this.socketPace, 'sockets');
    this.httpMoves.perInterval = next(this.httpPace, 'requests');
    this.isFailing = false;
  }

  private failed({ message }: Error): void {
    const { log } = this.core.settings;
    if (!this.isFailing) log.info({ error: message }, 'connections are not balanced until an owner responds');
    this.isFailing = true;
    this.counts.errors++;
  }
}
