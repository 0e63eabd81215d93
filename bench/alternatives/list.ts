/** The alternatives, in the order of the table. */
import { ETCD3 } from './adapters/etcd3.ts';
import { ETCD_LOCK } from './adapters/etcd-lock.ts';
import { HOLDFAST, OTHER_FRONTS } from './adapters/holdfast.ts';
import { JOURNAL } from './adapters/journal.ts';
import { NATS } from './adapters/nats.ts';
import { NESTED_TXN } from './adapters/nested-txn.ts';
import { POSTGRES } from './adapters/postgres.ts';
import { REDIS_PIPELINE } from './adapters/redis-pipeline.ts';
import { REDLOCK } from './adapters/redlock.ts';
import { ZOOKEEPER } from './adapters/zookeeper.ts';
import type { Alternative } from './alternative.ts';

export const ALTERNATIVES: readonly Alternative[] = [
  ...HOLDFAST,
  JOURNAL,
  NESTED_TXN,
  ETCD_LOCK,
  ETCD3,
  ...REDIS_PIPELINE,
  ...REDLOCK,
  ZOOKEEPER,
  ...NATS,
  ...POSTGRES,
];

/** These are measured only if `--only` names them. */
export const OPTIONAL = OTHER_FRONTS;

/** The row that all others are compared with. */
export const REFERENCE = 'holdfast';

/** Services that belong in the comparison but cannot be installed. */
export const NOT_COMPARED: readonly { readonly name: string; readonly why: string }[] = [
  {
    name: 'Consul',
    why: 'no server is available from Debian 12 or the Go module proxy',
  },
];
