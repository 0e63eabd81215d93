/** The records by which gateways make themselves known. They only inform operators: no decision rests on them. */
import { Buffer } from 'node:buffer';
import type { ShardSettings } from '../../platform/config/shards.ts';
import { LIMITS } from '../../platform/limits.ts';
import { isSharedShard } from '../../storage/engines.ts';
import { eachEntry, type ShardStore } from '../../storage/store.ts';
import type { ProcessIdentity } from '../../worker/channel/messages.ts';

/** Followed by the id of the process. No watch covers these keys, so a gateway's start wakes nobody. */
export const GATEWAY_PREFIX = 'holdfast/gateway/';

export type GatewayRecord = Pick<ProcessIdentity, 'id' | 'address' | 'version' | 'commit' | 'region'>;

export function encodeGateway({ id, address, version, commit, region }: GatewayRecord): Uint8Array {
  return Buffer.from(JSON.stringify({ id, address, version, commit, region }));
}

/** @throws ShardError */
export async function readGateways(store: ShardStore): Promise<GatewayRecord[]> {
  const records: GatewayRecord[] = [];
  await eachEntry(store, GATEWAY_PREFIX, {}, ({ value }) => {
    records.push(JSON.parse(Buffer.from(value).toString()) as GatewayRecord);
  });
  return records;
}

/** Returns each gateway once, in the order of their addresses. */
export function mergeGateways(records: readonly GatewayRecord[]): GatewayRecord[] {
  const byId = new Map(records.map((record) => [record.id, record]));
  return [...byId.values()].sort((a, b) => a.address.localeCompare(b.address, 'en', { numeric: true }));
}

/**
 * Returns the shards that hold the records: the first of each place by name. These also carry the quota usage, so
 * a gateway needs a lease in no other shard.
 */
export function registryShards(shards: readonly ShardSettings[]): ShardSettings[] {
  const shared = shards.filter(isSharedShard).sort((a, b) => (a.name < b.name ? -1 : 1));
  return [...new Set(shared.map(({ place }) => place?.name))].flatMap((name) =>
    shared.filter(({ place }) => place?.name === name).slice(0, LIMITS.usageShards),
  );
}
