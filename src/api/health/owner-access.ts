/**
 * Detects that this process can't forward requests to the processes that own slots. It is then cut off: it is
 * not ready, and rejects its clients so that they go elsewhere. reachability.ts watches the other direction.
 *
 *   joining ─ started, and not cut off ─► joined
 *
 * Both ends of a broken link see the same fault, but only one end may give up:
 *
 * - A joining process yields to any serving owner that rejects its links. It accepts no slots meanwhile.
 * - Any process is cut off if it reaches fewer owners, counting itself, than it fails to reach.
 *
 * Slots without an owner don't count, because they affect all processes alike.
 */
import { mismatchOf } from '../../cluster/peers/handshake.ts';
import { vacatedBy } from '../../cluster/peers/link.ts';
import type { PeerReport } from '../../cluster/peers/peers.ts';
import type { Routing } from '../../cluster/routing/routing.ts';
import type { Clock } from '../../platform/clock.ts';
import { LIMITS } from '../../platform/limits.ts';
import type { Log } from '../../platform/log.ts';
import { DRAINING, type Restriction } from '../admission/admission.ts';

export interface OwnerAccessContext {
  readonly routing: Pick<Routing, 'ownedCount' | 'setUnreachable'> & {
    readonly map: Pick<Routing['map'], 'living'>;
  };
  /** The outgoing links to all other living processes. */
  readonly links: () => readonly PeerReport[];
  /** The processes that have a live link to this one. */
  readonly heard: () => readonly string[];
  readonly clock: Pick<Clock, 'now'>;
  readonly log: Log<'info' | 'error'>;
}

interface CutOff extends Restriction {
  /** The cause without addresses, safe to show to anybody. */
  readonly reason: string;
}

const RUNBOOK = 'docs/operating/cluster.md, "A process that is cut off"';

export class OwnerAccess {
  /** Undefined while this process can serve its clients. */
  cutOff: CutOff | undefined;
  /** True while this process must not accept slots. */
  mustYield = false;
  /** True while the first attempt to connect to some owner has no result. */
  isConnecting = false;
  private readonly context: OwnerAccessContext;
  private readonly createdAt: number;
  private isJoining = true;
  /** For each owner without a link, the time at which that was first seen. */
  private downSince = new Map<string, number>();

  constructor(context: OwnerAccessContext) {
    this.context = context;
    this.createdAt = context.clock.now();
  }

  /** @param hasStarted whether the process has loaded the owners of the slots */
  update(hasStarted: boolean): void {
    const { routing, links, clock } = this.context;
    const now = clock.now();
    const terms = [...routing.map.living()].filter(({ slots }) => slots > 0).map(({ info }) => info);
    const owners = links().filter((link) => terms.some(({ process }) => process === link.process));
    const down = owners.filter(({ state }) => state !== 'up');
    const reached = owners.length - down.length + (routing.ownedCount > 0 ? 1 : 0);
    this.downSince = new Map(down.map(({ process }) => [process, this.downSince.get(process) ?? now]));
    this.isConnecting = down.some(({ detail }) => detail === '');

    const isLasting = ({ process }: PeerReport): boolean =>
      now - this.downSince.get(process)! >= LIMITS.isolatedAfterMs;
    const isMismatched = ({ detail }: PeerReport): boolean => mismatchOf(detail) !== undefined;
    const isServing = (link: PeerReport): boolean =>
      terms.some(({ process, state }) => process === link.process && state === 'serving');
    // An owner that gives no sign of life may be dead or frozen, which is no fault of this process.
    const heard = this.context.heard();
    const alive = down.filter(
      (link) => isMismatched(link) || (isLasting(link) && heard.includes(link.process)),
    );
    routing.setUnreachable(alive.map(({ process }) => process));

    const mayYield = this.isJoining && now - this.createdAt < LIMITS.joinYieldMs;
    this.mustYield = mayYield && down.some((link) => isMismatched(link) && isServing(link));
    // An owner that has left its address is about to be evicted, and requests can wait for that.
    const hasFailed = (link: PeerReport): boolean =>
      isLasting(link) || (this.isJoining && link.detail !== '' && vacatedBy(link.detail) === undefined);
    const servesNothing = reached === 0 && down.length > 0 && down.every(hasFailed);
    if (this.mustYield || servesNothing || alive.length > reached) this.setCutOff(down, reached > 0);
    else this.clearCutOff(hasStarted);
  }

  private setCutOff(down: readonly PeerReport[], reachesSome: boolean): void {
    const mismatches = new Set(down.flatMap(({ detail }) => mismatchOf(detail) ?? []));
    const cause = [...mismatches].sort().join('; ') || 'the connections fail';
    const reason = `this process cannot reach the processes that own the locks: ${cause}`;
    if (reason !== this.cutOff?.reason) {
      const peers = down.map(({ address, detail }) => `${address}: ${detail}`);
      this.context.log.error({ peers }, `not ready, because ${reason} (${RUNBOOK})`);
    }
    this.cutOff = {
      reason,
      code: 'shard_unavailable',
      detail: `Use another process, because ${reason}.`,
      // A client without another address should keep the locks that can still be reached.
      allows: (kind) => reachesSome && DRAINING.allows(kind),
    };
  }

  private clearCutOff(hasStarted: boolean): void {
    if (this.cutOff !== undefined) this.context.log.info({}, 'this process is no longer cut off');
    this.cutOff = undefined;
    if (hasStarted && !this.isConnecting) this.isJoining = false;
  }
}
