/** Mistakes that let a firing start after its success. */
import type { Mutation } from './mutation.ts';

const features = ['codecs', 'jobs'] as const;

export const FIRING_MUTATIONS: readonly Mutation[] = [
  {
    name: 'a waiter is granted a firing that has succeeded meanwhile',
    file: 'src/lock/queue.ts',
    find: 'decision.slot.jobTable().untold.add(contendedLock);',
    replace: '',
    profile: 'calm',
    features,
    seeds: 3,
  },
  {
    name: 'a checkpoint leaves out the records of firings',
    file: 'src/lock/journal/checkpoint.ts',
    find: 'if (slot.jobs !== undefined) putJobs(',
    replace: 'if (slot.jobs?.count === 0) putJobs(',
    profile: 'kills',
    features,
    seeds: 10,
  },
];
