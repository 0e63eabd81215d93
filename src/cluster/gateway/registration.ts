/**
 * Keeps a gateway's record in one shard, under a lease that removes it when the gateway dies.
 *
 *   unregistered ── the shard is in service ──► registered ─┐ renew
 *        ▲                                        │  ▲──────┘
 *        └───────── the lease has ended ──────────┘
 */
import { LIMITS } from '../../platform/limits.ts';
import { CLUSTER_KEY, HALTED_KEY } from '../../storage/slots/records.ts';
import { getMany, type LeaseRenewer, type ShardStore } from '../../storage/store.ts';
import { encodeGateway, GATEWAY_PREFIX, type GatewayRecord } from './records.ts';

export type Renewer = Pick<LeaseRenewer, 'renew' | 'close'>;

export class Registration {
  /** Undefined while unregistered. */
  lease: string | undefined;
  private readonly store: ShardStore;
  private readonly renewer: Renewer;
  private readonly record: GatewayRecord;

  constructor(store: ShardStore, renewer: Renewer, record: GatewayRecord) {
    this.store = store;
    this.renewer = renewer;
    this.record = record;
  }

  /** Renews the lease, or registers again if it has ended. @throws ShardError */
  async keep(): Promise<void> {
    const { store, record } = this;
    if (this.lease !== undefined && (await this.renewer.renew(this.lease)) > 0) return;
    this.lease = undefined;
    // A shard that is empty or halted must stay as the operator expects to find it.
    const keys = (await getMany(store, [CLUSTER_KEY, HALTED_KEY])).map(({ key }) => key);
    if (!keys.includes(CLUSTER_KEY) || keys.includes(HALTED_KEY)) return;
    const lease = await store.grantLease(LIMITS.gatewayLeaseMs);
    await store.txn({
      compares: [],
      changes: [{ put: GATEWAY_PREFIX + record.id, value: encodeGateway(record), lease }],
    });
    this.lease = lease;
  }

  /** Removes the record. @throws ShardError */
  async end(): Promise<void> {
    this.renewer.close();
    if (this.lease !== undefined) await this.store.revokeLease(this.lease);
  }
}
