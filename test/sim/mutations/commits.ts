/** Faults in long checkpoints, in trimming the journal, and in ending hopeless commits (mutations.ts). */
import type { Mutation } from './mutation.ts';

export const COMMIT_MUTATIONS: readonly Mutation[] = [
  {
    name: 'a commit finishes the checkpoint of a slot and begins another one',
    file: 'src/worker/maintenance/checkpoints.ts',
    find: 'share > 0 && continued === undefined',
    replace: 'share > 0',
    profile: 'checkpoints',
    seeds: 60,
  },
  {
    name: 'the journal is trimmed although a dirty slot needs it',
    file: 'src/worker/maintenance/checkpoints.ts',
    find: 'bound = Math.min(bound, owned.dirtySince)',
    replace: 'bound = seq',
    profile: 'checkpoints',
    seeds: 60,
  },
  {
    name: 'the journal is trimmed before the last chunk of a checkpoint',
    file: 'src/worker/maintenance/checkpoints.ts',
    find: 'this.writing?.neededFrom ?? seq',
    replace: 'seq',
    tests: 'test/worker/commits.test.ts',
  },
  {
    name: 'later chunks of a checkpoint stay in reused memory',
    file: 'src/worker/maintenance/checkpoints.ts',
    find: 'this.buffers.detach(this.writing.chunks);',
    replace: ';',
    profile: 'checkpoints',
    seeds: 60,
  },
  {
    name: 'commits in flight share the memory of their chunks',
    file: 'src/worker/maintenance/chunk-buffers.ts',
    find: 'seq % LIMITS.pipelineDepthMax',
    replace: '0',
    profile: 'checkpoints',
    seeds: 60,
  },
  {
    name: 'a commit that keeps failing is retried for ever',
    file: 'src/worker/ownership/failure-streak.ts',
    find: ' || (isStrike && isLasting)',
    replace: '',
    profile: 'rejections',
    seeds: 60,
  },
  {
    name: 'a term that is denied access keeps its slots',
    file: 'src/worker/ownership/failure-streak.ts',
    find: 'DENIALS.has(fault.reason) || ',
    replace: '',
    profile: 'rejections',
    seeds: 60,
  },
  {
    name: 'a term resigns during an outage',
    file: 'src/worker/ownership/failure-streak.ts',
    find: '(this.isStoreWritable && !fault.noSpace)',
    replace: 'true',
    tests: 'test/worker/commits.test.ts',
  },
];
