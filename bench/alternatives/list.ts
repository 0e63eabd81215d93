/** The alternatives, in the order of the table. */
import { ETCD_LOCK } from './adapters/etcd-lock.ts';
import { HOLDFAST } from './adapters/holdfast.ts';
import { POSTGRES } from './adapters/postgres.ts';
import { REDIS_PIPELINE } from './adapters/redis-pipeline.ts';
import { REDLOCK } from './adapters/redlock.ts';
import type { Alternative } from './alternative.ts';

export const ALTERNATIVES: readonly Alternative[] = [
  ...HOLDFAST,
  ETCD_LOCK,
  REDIS_PIPELINE,
  REDLOCK,
  POSTGRES,
];

/** The row that all others are compared with. */
export const REFERENCE = 'holdfast';
