/** Groups the living terms by process. */
import type { Member, Place } from '../../cluster/membership/inputs.ts';
import type { PeerAddress } from '../../cluster/peers/link.ts';
import type { OwnerMap } from '../../cluster/routing/owner-map.ts';
import type { ShardSettings } from '../../platform/config/shards.ts';
import type { ProcessIdentity } from '../../worker/channel/messages.ts';

interface Process extends Member, PeerAddress {
  readonly places: Set<Place>;
  readonly servingIn: Set<Place>;
  isCurrent: boolean;
  isLeaving: boolean;
  ownsSlots: boolean;
}

export interface Members {
  /** By process id. Includes this process, even if it has no term. */
  readonly processes: ReadonlyMap<string, Member & PeerAddress>;
  /** The shards in which a living term owns slots. */
  readonly usedShards: readonly ShardSettings[];
}

export function membersOf(
  map: Pick<OwnerMap, 'living'>,
  own: ProcessIdentity,
  shards: readonly ShardSettings[],
  unreadable: ReadonlySet<string>,
): Members {
  const processes = new Map([[own.id, withoutTerms(own.id, own)]]);
  const usedShards = new Set<ShardSettings>();
  for (const { info, shard, slots } of map.living()) {
    const process = processes.get(info.process) ?? withoutTerms(info.process, info);
    processes.set(info.process, process);
    const place = shards[shard].place?.name;
    process.places.add(place);
    if (info.state === 'serving') process.servingIn.add(place);
    process.isCurrent ||= !unreadable.has(shards[shard].name);
    process.isLeaving ||= info.state === 'leaving';
    process.ownsSlots ||= slots > 0;
    if (slots > 0) usedShards.add(shards[shard]);
  }
  return { processes, usedShards: [...usedShards] };
}

function withoutTerms(
  id: string,
  { address, tls = false, region, failureTimeoutMs }: ProcessIdentity,
): Process {
  const terms = {
    places: new Set<Place>(),
    servingIn: new Set<Place>(),
    isCurrent: false,
    isLeaving: false,
    ownsSlots: false,
  };
  return { id, address, tls, region, failureTimeoutMs, ...terms };
}
