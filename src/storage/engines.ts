/**
 * The table of storage engines. To add a kind of store, implement `ShardStore` in a folder of its
 * own, add a row here and in maintenance-engines.ts, and add its settings to platform/config/shards.ts.
 *
 * Code that has an open store reads `store.engine`. This table is for code that has only the
 * settings of a shard.
 */
import type { ShardSettings } from '../platform/config/shards.ts';
import type { Finding } from '../platform/finding.ts';
import type { MemberSurvey } from '../platform/member-survey.ts';
import { EMBEDDED_ENGINE } from './embedded/engine.ts';
import { openEmbeddedStore } from './embedded/store.ts';
import { ETCD_ENGINE } from './etcd/engine.ts';
import { readAccess } from './etcd/grpc/credentials.ts';
import { openEtcdLeaseRenewer } from './etcd/lease-renewer.ts';
import { openEtcdMemberSurvey } from './etcd/member-survey.ts';
import { checkShardLimits } from './etcd/check-limits.ts';
import { openEtcdStore } from './etcd/store.ts';
import type { Engine, LeaseRenewer, ShardStore } from './store.ts';

export interface EngineRow extends Engine {
  /** @param folder the shard's folder in the data folder, which only engines that are not shared use */
  open(shard: ShardSettings, folder: string): ShardStore;
  /** Checks the files that the settings name, without connecting. @throws ConfigError */
  checkSettings?(shard: ShardSettings): void;
  /** Checks that the servers accept the largest commits, and changes nothing. @param key an unused key */
  checkLimits?(shard: ShardSettings, key: string): Promise<Finding>;
  /** Connects the keeper thread to a shard. Every shared engine needs it, because its terms have leases. */
  openLeaseRenewer?(shard: ShardSettings, timeoutMs: number): LeaseRenewer;
  /** For a replicated store. @throws ConfigError */
  openMemberSurvey?(shard: ShardSettings): MemberSurvey;
}

const ENGINES: Readonly<Record<ShardSettings['engine'], EngineRow>> = {
  etcd: {
    ...ETCD_ENGINE,
    open: openEtcdStore,
    checkSettings: readAccess,
    checkLimits: checkShardLimits,
    openLeaseRenewer: openEtcdLeaseRenewer,
    openMemberSurvey: openEtcdMemberSurvey,
  },
  embedded: {
    ...EMBEDDED_ENGINE,
    open: ({ name }, folder) => openEmbeddedStore({ name, folder }),
  },
};

export function engineOf({ engine }: Pick<ShardSettings, 'engine'>): EngineRow {
  return ENGINES[engine];
}

/** Whether several processes can use the shard. See `Engine.isShared`. */
export function isSharedShard(shard: Pick<ShardSettings, 'engine'>): boolean {
  return engineOf(shard).isShared;
}
