/** Mistakes that show only with one of the features that seeds draw. */
import type { Mutation } from './mutation.ts';

export const FEATURE_MUTATIONS: readonly Mutation[] = [
  {
    name: 'a session is stored with bytes of its id as its principal, and reloaded that way',
    file: 'src/lock/journal/records.ts',
    find: 'claims.ownerAt(row), labelsLength);',
    replace:
      'claims.kind(row) === RowKind.session ? claims.keyAt(row) + 1 : claims.ownerAt(row), labelsLength);',
    profile: 'waits',
    features: ['codecs', 'keys'],
    seeds: 5,
  },
  {
    name: "a claim can be used with another client's key",
    file: 'src/lock/claim-ops.ts',
    find: ' || !slot.claims.hasPrincipal(row, op.bytes, op.principalAt, op.principalLength)',
    replace: '',
    profile: 'calm',
    features: ['codecs', 'keys'],
    seeds: 10,
  },
  {
    name: 'a binary request loses its namespace',
    file: 'src/protocol/binary/request.ts',
    find: "if (error === '' && !caller.isAnonymous &&",
    replace: "if (error === '' && kind !== Kind.get && !caller.isAnonymous &&",
    profile: 'calm',
    features: ['codecs', 'namespaces'],
    seeds: 5,
  },
  {
    name: 'a slot moves to a shard of another place',
    file: 'src/storage/slots/home-plan.ts',
    find: 'place === undefined || place === own',
    replace: 'true',
    profile: 'homes',
    features: ['codecs', 'places'],
    seeds: 5,
  },
  {
    name: 'the trail is trimmed up to the fastest publisher',
    file: 'src/audit/kafka/shares/leader.ts',
    find: 'a.revision <= b.revision ? a : b',
    replace: 'a.revision <= b.revision ? b : a',
    profile: 'kills',
    features: ['codecs', 'audit'],
    seeds: 10,
  },
  {
    name: 'a publisher does not wait for the shard that a slot came from',
    file: 'src/audit/kafka/shares/parked-slots.ts',
    find: 'admits: (gap) => this.admits(gap)',
    replace: 'admits: () => true',
    profile: 'homes',
    features: ['codecs', 'audit'],
    seeds: 5,
  },
];
