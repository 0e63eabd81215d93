/** Lists the gateways for operators. It reads their records only on demand, so it costs nothing while idle. */
import { type Clock, within } from '../../platform/clock.ts';
import type { ShardSettings } from '../../platform/config/shards.ts';
import { LIMITS } from '../../platform/limits.ts';
import { isSharedShard } from '../../storage/engines.ts';
import { causeOf } from '../../storage/outage.ts';
import type { GatewaysByShard } from '../../storage/slots/processes/gateway-reach.ts';
import {
  mergeProcesses,
  type ProcessName,
  readGateways,
  type RunningProcess,
} from '../../storage/slots/processes/running.ts';
import type { ShardStore } from '../../storage/store.ts';

export interface GatewayList {
  readonly gateways: readonly ProcessName[];
  /** Why the list may be incomplete. */
  readonly gatewaysDetail?: string;
}

/** The records of a shard, or why they could not be read. */
type Outcome = readonly RunningProcess[] | string;

interface Shards {
  readonly current: readonly ShardSettings[];
  /** By number. */
  readonly names: readonly string[];
}

export class GatewayDirectory {
  private readonly shards: Shards;
  private readonly open: (shard: ShardSettings) => ShardStore;
  private readonly clock: Clock;
  /** By the shard's number, because a later shard may have the same name. */
  private readonly stores = new Map<number, ShardStore>();
  /** Callers share a read until it ends, so a shard that hangs delays only the first of them. */
  private readonly reads = new Map<number, Promise<Outcome>>();

  constructor(shards: Shards, open: (shard: ShardSettings) => ShardStore, clock: Clock) {
    this.shards = shards;
    this.open = open;
    this.clock = clock;
  }

  /** Never rejects, and takes at most LIMITS.gatewayListMs. */
  async list(): Promise<GatewayList> {
    const { found, failures } = await this.readAll();
    const gateways = mergeProcesses(found.values()).map(({ id, address, version, commit, region }) => {
      return { id, address, version, ...(commit && { commit }), ...(region && { region }) };
    });
    return { gateways, ...(failures.length > 0 && { gatewaysDetail: failures.join('; ') }) };
  }

  /** A shard that doesn't respond in time has no gateways. */
  async byShard(): Promise<GatewaysByShard> {
    return (await this.readAll()).found;
  }

  /** Closes the connections. The next `list` opens those that it needs. */
  async close(): Promise<void> {
    const stores = [...this.stores.values()];
    this.stores.clear();
    await Promise.all(stores.map((store) => store.close()));
  }

  private async readAll(): Promise<{ found: GatewaysByShard; failures: string[] }> {
    const shards = this.shards.current.filter(isSharedShard);
    const outcomes = await Promise.all(shards.map((shard) => this.read(shard)));
    return {
      found: new Map(
        outcomes.map((outcome, i) => [shards[i].name, typeof outcome === 'string' ? [] : outcome]),
      ),
      failures: outcomes.filter((outcome) => typeof outcome === 'string'),
    };
  }

  private read(shard: ShardSettings): Promise<Outcome> {
    const number = this.shards.names.indexOf(shard.name);
    if (!this.reads.has(number)) {
      const read = this.readStore(shard, number).finally(() => this.reads.delete(number));
      const late = (): string => `shard ${shard.name}: no response`;
      this.reads.set(number, within(LIMITS.gatewayListMs, read, late, this.clock));
    }
    return this.reads.get(number)!;
  }

  private async readStore(shard: ShardSettings, number: number): Promise<Outcome> {
    try {
      if (!this.stores.has(number)) this.stores.set(number, this.open(shard));
      return await readGateways(this.stores.get(number)!);
    } catch (error) {
      return `shard ${shard.name}: ${causeOf(error)}`;
    }
  }
}
