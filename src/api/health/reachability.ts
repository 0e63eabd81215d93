/**
 * Detects whether the other processes can reach this one. A process that reaches its store but is unreachable
 * for its peers would keep its slots, yet serve none of the other processes' clients. So after a while its
 * workers are told to hand over their slots.
 *
 *   reachable ─ fewer than half of the others have a live link here ─► doubtful
 *      ▲ └─────────── half of them or more again ◄─────────────────────┘ │ isolatedAfterMs
 *      └──────────────── half of them or more ─────────── isolated ◄─────┘
 */
import { longestFailureTimes } from '../../platform/failure-times.ts';
import { LIMITS } from '../../platform/limits.ts';
import type { Routing } from '../../cluster/routing/routing.ts';

/**
 * Cap on the time that is counted between two updates. A stalled process receives nothing, but that does not
 * mean that it is unreachable.
 */
const STEP_MS_MAX = 250;

export class Reachability {
  private readonly onChange: (reachable: boolean) => void;
  private doubtfulMs = 0;
  private updatedAt = -Infinity;
  private reported = true;

  constructor(onChange: (reachable: boolean) => void) {
    this.onChange = onChange;
  }

  /** `others`: the other living processes; `linked`: how many of them have a live link to this one. */
  update(others: readonly OtherProcess[], linked: number, now: number): void {
    const passedMs = Math.min(now - this.updatedAt, STEP_MS_MAX);
    this.updatedAt = now;
    if (linked * 2 >= others.length) {
      this.doubtfulMs = 0;
      return this.report(true);
    }
    this.doubtfulMs += passedMs;
    // The others may be the ones that have failed, so their leases must have had time to expire.
    if (this.doubtfulMs >= LIMITS.isolatedAfterMs + longestFailureTimes(others).extraMs) this.report(false);
  }

  /** Gives up the slots at once, until an update finds that this process is reachable. */
  isolate(): void {
    this.report(false);
  }

  private report(reachable: boolean): void {
    if (reachable === this.reported) return;
    this.reported = reachable;
    this.onChange(reachable);
  }
}

/**
 * Tracks reachability separately for each of the configured `places`, because the processes of a region that
 * is cut off can still serve that region's places. Without places there is a single entry.
 */
export class ReachabilityByPlace {
  private readonly all = new Map<string | undefined, Reachability>();

  /** @param places the places that this process serves */
  constructor(
    places: Iterable<string | undefined>,
    onChange: (reachable: boolean, place: string | undefined) => void,
  ) {
    for (const place of new Set(places))
      this.all.set(place, new Reachability((reachable) => onChange(reachable, place)));
  }

  isolate(): void {
    for (const reachability of this.all.values()) reachability.isolate();
  }

  /**
   * @param placeOf returns the place of the shard with this number
   * @param heard the processes that have a live link to this one
   */
  update(
    map: Pick<Routing['map'], 'living'>,
    ownId: string,
    placeOf: (shard: number) => string | undefined,
    heard: readonly string[],
    now: number,
  ): void {
    for (const [place, reachability] of this.all) {
      const others = otherProcesses(map, ownId, (shard) => placeOf(shard) === place);
      reachability.update(others, others.filter(({ id }) => heard.includes(id)).length, now);
    }
  }
}

export interface OtherProcess {
  readonly id: string;
  readonly address: string;
  readonly tls?: boolean;
  readonly failureTimeoutMs?: number;
}

/**
 * Returns the other living processes of the cluster.
 *
 * @param counts whether to include the processes with a term on the given shard
 */
export function otherProcesses(
  map: Pick<Routing['map'], 'living'>,
  ownId: string,
  counts: (shard: number) => boolean = () => true,
): OtherProcess[] {
  const others = new Map<string, OtherProcess>();
  for (const { info, shard } of map.living()) {
    if (!counts(shard)) continue;
    const { process: id, address, tls, failureTimeoutMs } = info;
    if (id !== ownId)
      others.set(id, { id, address, ...(tls && { tls }), ...(failureTimeoutMs && { failureTimeoutMs }) });
  }
  return [...others.values()];
}
