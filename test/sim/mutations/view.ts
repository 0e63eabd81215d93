/** Mutations of what the workers of a process share: the view of each shard, and the usage of quotas. */
import type { Mutation } from './mutation.ts';

export const VIEW_MUTATIONS: readonly Mutation[] = [
  {
    name: 'a read of the changed terms misses an ended term',
    file: 'src/worker/shard/view/term-changes.ts',
    find: 'living.size !== total',
    replace: 'false',
    tests: 'test/worker/shard/view/term-changes',
  },
  {
    name: 'a read of the changed terms misses an older copy',
    file: 'src/worker/shard/view/term-changes.ts',
    find: 'key === termKey(newest)',
    replace: "key !== ''",
    tests: 'test/worker/shard/view/term-changes',
  },
  {
    name: 'a worker believes the feed of an ended term',
    file: 'src/worker/shard/view/feed.ts',
    find: '!this.terms.living.has(message.from)',
    replace: 'false',
    tests: 'test/worker/shard/view/feed',
  },
  {
    name: 'a worker waits for a feed that has stopped',
    file: 'src/worker/shard/view/feed.ts',
    find: 'LIMITS.feedSilenceMs',
    replace: '60_000',
    tests: 'test/worker/shard/view/feed',
  },
  {
    name: 'a late feed counts as evidence of an older copy',
    file: 'src/worker/loop/term-loop.ts',
    find: ' && olderCopy.agreesWith(terms)',
    replace: '',
    tests: 'test/worker/shard/view/feed',
  },
  {
    name: 'a fed worker does not compare the terms with its own commits',
    file: 'src/worker/loop/term-loop.ts',
    find: 'clock.now() - term.sentAt > LIMITS.termPollMs',
    replace: 'false',
    tests: 'test/worker/shard/view/feed',
  },
  {
    name: 'the end of a lease is noticed only by a poll',
    file: 'src/worker/shard/view/shard-view.ts',
    find: 'isBegunKey && living.has(',
    replace: 'false && living.has(',
    tests: 'test/worker/shard/view/feed',
  },
  {
    name: 'a follower keeps the slot records from before a restore',
    file: 'src/worker/shard/owners/owner-follower.ts',
    find: '!this.lastTerms.some((term) => living.has(term))',
    replace: 'false',
    tests: 'test/worker/shard/owners/owner-follower',
  },
  {
    name: 'a process subtracts usage that the sum does not include yet',
    file: 'src/worker/shard/usage/shard-usage.ts',
    find: 'write.revision <= revision',
    replace: 'true',
    tests: 'test/worker/shard/usage/usage',
  },
];
