/**
 * Holds back moves to a shard that some gateway can't reach, because its clients could not renew the locks there.
 * The gateways' records are read only while this worker has slots to move.
 */
import type { Clock } from '../../../platform/clock.ts';
import { readMembership } from '../../../storage/slots/membership.ts';
import { gatewaysWithout } from '../../../storage/slots/processes/gateway-reach.ts';
import { readGateways } from '../../../storage/slots/processes/running.ts';
import type { ShardStore } from '../../../storage/store.ts';
import { TaskHealth } from '../../shard/task-health.ts';
import type { ShardWith } from '../../term/shard-with.ts';

/** How often a worker with slots to move checks that all gateways reach their new shard. */
const GATEWAY_CHECK_MS = 500;

interface Check {
  /** Infinity while the records are being read. */
  dueAt: number;
  openUntil: number;
}

const FIRST_PLAN = { version: 0, shards: [] };

export class GatewayGate {
  private readonly from: ShardStore;
  private readonly clock: Clock;
  private readonly health: TaskHealth;
  /** By the shard that slots move to. */
  private readonly checks = new WeakMap<ShardStore, Check>();

  constructor({ store, report }: ShardWith<'store' | 'report'>, clock: Clock) {
    this.from = store;
    this.clock = clock;
    this.health = new TaskHealth('gateway_check', 'no slots move to other shards', clock, report);
  }

  /** Returns the result of a recent check, and starts the next one if it is due. */
  isOpen(to: ShardStore): boolean {
    // Gateways run only where all shards are shared.
    if (!this.from.engine.isShared) return true;
    const now = this.clock.now();
    const check = this.checks.get(to) ?? { dueAt: now, openUntil: now };
    this.checks.set(to, check);
    if (now >= check.dueAt) void this.run(check, to);
    return now < check.openUntil;
  }

  /** Call this when no slot is waiting to move, so that past failures no longer matter. */
  rest(): void {
    this.health.clear();
  }

  private async run(check: Check, to: ShardStore): Promise<void> {
    check.dueAt = Infinity;
    try {
      const isReached = await this.isReachedByAll(to);
      // The result outlasts the interval, so that moves continue during the next check.
      check.openUntil = this.clock.now() + (isReached ? 2 * GATEWAY_CHECK_MS : 0);
      this.health.succeeded();
    } catch (error) {
      this.health.failed(error);
    }
    check.dueAt = this.clock.now() + GATEWAY_CHECK_MS;
  }

  private async isReachedByAll(to: ShardStore): Promise<boolean> {
    const here = await readGateways(this.from);
    if (here.length === 0) return true;
    const [there, { plan = FIRST_PLAN }] = await Promise.all([readGateways(to), readMembership(to)]);
    const gateways = new Map([
      [this.from.name, here],
      [to.name, there],
    ]);
    return gatewaysWithout(to.name, gateways, plan).length === 0;
  }
}
