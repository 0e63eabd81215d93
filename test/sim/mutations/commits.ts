/** Faults in long checkpoints, in trimming the journal, and in ending hopeless commits (mutations.ts). */
import type { Mutation } from './mutation.ts';

export const COMMIT_MUTATIONS: readonly Mutation[] = [
  {
    name: 'a commit finishes the checkpoint of a slot and begins another one',
    file: 'src/worker/term/checkpoints/checkpoints.ts',
    find: 'share > 0 && continued === undefined',
    replace: 'share > 0',
    tests: 'test/worker/term/checkpoints/planned-commits',
  },
  {
    name: 'the journal is trimmed although a dirty slot needs it',
    file: 'src/worker/term/checkpoints/checkpoints.ts',
    find: 'this.oldestDirty?.dirtySince ?? seq',
    replace: 'seq',
    tests: 'test/worker/term/checkpoints/group-checkpoints',
  },
  {
    name: 'the journal is trimmed before the last chunk of a checkpoint',
    file: 'src/worker/term/checkpoints/checkpoints.ts',
    find: 'this.writing?.neededFrom ?? seq',
    replace: 'seq',
    tests: 'test/worker/term/commits',
  },
  {
    name: 'later chunks of a checkpoint stay in reused memory',
    file: 'src/worker/term/checkpoints/checkpoints.ts',
    find: 'this.buffers.detach(this.writing.chunks);',
    replace: ';',
    tests: 'test/worker/term/checkpoints/planned-commits',
  },
  {
    name: 'commits in flight share the memory of their chunks',
    file: 'src/worker/term/checkpoints/chunk-buffers.ts',
    find: 'seq % LIMITS.pipelineDepthMax',
    replace: '0',
    tests: 'test/worker/term/checkpoints/planned-commits',
  },
  {
    name: 'a commit that keeps failing is retried for ever',
    file: 'src/worker/term/failure-streak.ts',
    find: ' || (isStrike && isLasting)',
    replace: '',
    tests: 'test/worker/term/commits',
  },
  {
    name: 'a term that is denied access keeps its slots',
    file: 'src/worker/term/failure-streak.ts',
    find: 'DENIALS.has(fault.reason) || ',
    replace: '',
    tests: 'test/worker/term/commits',
  },
  {
    name: 'a term resigns during an outage',
    file: 'src/worker/term/failure-streak.ts',
    find: '(this.isStoreWritable && !fault.noSpace)',
    replace: 'true',
    tests: 'test/worker/term/commits',
  },
  {
    name: 'a group checkpoint from before the segment is used',
    file: 'src/worker/ownership/takeover/starting-points.ts',
    find: ' && group.seq >= from',
    replace: '',
    tests: 'test/worker/term/checkpoints/group-checkpoints',
  },
  {
    name: 'a group checkpoint from before a move is used',
    file: 'src/worker/ownership/takeover/starting-points.ts',
    find: ' && !mayBeOutdated',
    replace: '',
    tests: 'test/worker/term/checkpoints/group-checkpoints',
  },
  {
    name: "a group checkpoint counts as the slot's own",
    file: 'src/worker/ownership/takeover/recovery.ts',
    find: 'later === undefined ? slot.counter : -1',
    replace: 'slot.counter',
    tests: 'test/worker/term/checkpoints/group-checkpoints',
  },
  {
    name: 'a group checkpoint lacks its dirty slots',
    file: 'src/worker/term/checkpoints/checkpoints.ts',
    find: 'this.groups.add(owned.slot);',
    replace: '',
    tests: 'test/worker/term/checkpoints/group-checkpoints',
  },
];
