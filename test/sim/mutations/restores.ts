/** Faults around older data and older versions (mutations.ts). */
import type { Mutation } from './mutation.ts';

export const RESTORE_MUTATIONS: readonly Mutation[] = [
  {
    name: 'a gateway does not register again after its shard was lost',
    file: 'src/cluster/gateway/registration.ts',
    find: '(await this.renewer.renew(this.lease)) > 0',
    replace: '(await this.renewer.renew(this.lease)) >= 0',
    profile: 'lostStore',
    features: ['codecs', 'gateways'],
    seeds: 5,
  },
  {
    name: 'a restored store keeps its counters',
    file: 'src/cluster/admin/restored-shard.ts',
    find: 'slot.counter < floor ? floor : slot.counter + RAISE',
    replace: 'slot.counter',
    profile: 'restores',
    seeds: 30,
  },
  {
    name: 'a restored store is served as soon as it is accepted',
    file: 'src/worker/shard/view/older-copy.ts',
    find: 'this.haltedSince + waitMs',
    replace: 'now',
    profile: 'restores',
    seeds: 30,
  },
  {
    name: 'new processes do not notice a restored store',
    file: 'src/worker/shard/view/older-copy.ts',
    find: 'if (lost !== undefined)',
    replace: 'if (false)',
    profile: 'restores',
    seeds: 30,
  },
  {
    name: 'a position of an older version does not reveal a restore',
    file: 'src/worker/shard/view/older-copy.ts',
    find: 'if (newer !== undefined)',
    replace: 'if (false)',
    tests: 'test/worker/maintenance/remembered-shards',
  },
  {
    name: 'a restored store keeps the slots that have left it',
    file: 'src/cluster/admin/restored-shard.ts',
    find: ' || location.record !== undefined',
    replace: '',
    profile: 'restores',
    seeds: 30,
  },
];
