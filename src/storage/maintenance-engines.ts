/**
 * The maintenance code of each engine, which only commands need. It is not part of engines.ts, because
 * every thread of the server bundles that table. Even a dynamic import there would split each thread's bundle
 * into several files, which slows the start.
 */
import type { ShardSettings } from '../platform/config/shards.ts';
import { EMBEDDED_MAINTENANCE } from './embedded/maintenance.ts';
import { ETCD_MAINTENANCE } from './etcd/maintenance/maintenance.ts';
import type { Maintenance } from './maintenance.ts';

const ENGINES: Readonly<Record<ShardSettings['engine'], Maintenance>> = {
  etcd: ETCD_MAINTENANCE,
  embedded: EMBEDDED_MAINTENANCE,
};

export function maintenanceOf({ engine }: Pick<ShardSettings, 'engine'>): Maintenance {
  return ENGINES[engine];
}
