/** Faults of standby copies, and of the restart of TTLs after a takeover (mutations.ts). */
import type { Mutation } from './mutation.ts';

const FOLLOWER = 'src/worker/ownership/standby/follower.ts';
const TERM_COPY = 'src/worker/ownership/standby/term-copy.ts';
const BY_SEEDS = { profile: 'successors', seeds: 30, features: ['codecs', 'standby'] } as const;
const BY_TESTS = { tests: 'test/worker/ownership/standby/standby' };

export const STANDBY_MUTATIONS: readonly Mutation[] = [
  {
    name: 'a standby copy is served without the final entries',
    file: FOLLOWER,
    find: 'await this.readFinalEntries(store);',
    replace: '',
    ...BY_SEEDS,
  },
  {
    name: 'a standby copy is served although its last effect was trimmed',
    file: 'src/worker/ownership/standby/slot-copy.ts',
    find: "this.slot.counter >= counter ? 'reached' : 'behind'",
    replace: "'reached'",
    ...BY_SEEDS,
  },
  {
    name: 'a standby copy is served without its youngest claims',
    file: TERM_COPY,
    find: 'this.settle();\n    this.slots.delete',
    replace: 'this.slots.delete',
    ...BY_SEEDS,
  },
  {
    name: 'claims expire in a standby copy',
    file: TERM_COPY,
    find: 'this.nextSeq = slots.size === 0',
    replace:
      'for (const { slot } of slots.values()) rearm(slot, now, () => {}); this.nextSeq = slots.size === 0',
    also: {
      find: 'import { Slot }',
      replace: "import { rearm } from '../../../lock/journal/replay.ts'; import { Slot }",
    },
    ...BY_SEEDS,
  },
  {
    name: 'a standby copy is kept after a gap in its effects',
    file: TERM_COPY,
    find: '.early > 0',
    replace: '.early < 0',
    ...BY_TESTS,
  },
  {
    name: 'a standby copy is served although it is ahead of the shard',
    file: FOLLOWER,
    find: 'if (last < newestSeq)',
    replace: 'if (last < 0)',
    ...BY_TESTS,
  },
  {
    name: 'the late restart of TTLs arms a claim whose renewal is in flight',
    file: 'src/worker/ops/slots/ttl-restarts.ts',
    find: '!slot.awaitsCommit(row)',
    replace: 'true',
    tests: 'test/worker/ops/slots/ttl-restarts',
  },
];
