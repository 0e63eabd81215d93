/**
 * Keeps a gateway's record in one shard, under a lease that removes it when the gateway dies.
 *
 *   unregistered ── the shard is in service ──► registered ─┐ renew, and record a new plan
 *        ▲                                        │  ▲──────┘
 *        └───────── the lease has ended ──────────┘
 */
import { LIMITS } from '../../platform/limits.ts';
import { OwnKey } from '../../storage/slots/processes/own-key.ts';
import { encodeGateway, GATEWAY_PREFIX, type ProcessName } from '../../storage/slots/processes/running.ts';
import { CLUSTER_KEY, HALTED_KEY } from '../../storage/slots/records.ts';
import { getMany, type LeaseRenewer, type ShardStore } from '../../storage/store.ts';

export type Renewer = Pick<LeaseRenewer, 'renew' | 'close'>;

export class Registration {
  /** Undefined while unregistered. */
  lease: string | undefined;
  private readonly store: ShardStore;
  private readonly renewer: Renewer;
  private readonly record: ProcessName;
  private readonly key: OwnKey;
  /** The version of the plan in the stored record. Undefined if that is unknown. */
  private plan: number | undefined;

  constructor(store: ShardStore, renewer: Renewer, record: ProcessName) {
    this.store = store;
    this.renewer = renewer;
    this.record = record;
    this.key = new OwnKey(store, GATEWAY_PREFIX + record.id);
  }

  /**
   * Renews the lease, or registers again if it has ended.
   * @param plan the version of the shards plan that the gateway follows
   * @throws ShardError
   */
  async keep(plan: number): Promise<void> {
    const { store, record } = this;
    const isLeased = this.lease !== undefined && (await this.renewer.renew(this.lease)) > 0;
    if (isLeased && plan === this.plan) return;
    if (!isLeased && this.lease !== undefined) this.key.expired();
    if (!isLeased) this.lease = undefined;
    // A shard that is empty or halted must stay as the operator expects to find it.
    const keys = (await getMany(store, [CLUSTER_KEY, HALTED_KEY])).map(({ key }) => key);
    if (!keys.includes(CLUSTER_KEY) || keys.includes(HALTED_KEY)) return;
    const lease = this.lease ?? (await store.grantLease(LIMITS.gatewayLeaseMs));
    const revision = await this.key.put(encodeGateway(record, plan), lease);
    this.lease = lease;
    this.plan = revision === undefined ? undefined : plan;
  }

  /** Removes the record. @throws ShardError */
  async end(): Promise<void> {
    this.renewer.close();
    if (this.lease !== undefined) await this.store.revokeLease(this.lease);
  }
}
