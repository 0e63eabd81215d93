/** Mutations of what the workers of a process share: the view of each shard, and the usage of quotas. */
import type { Mutation } from './mutation.ts';

export const VIEW_MUTATIONS: readonly Mutation[] = [
  {
    name: 'a read of the changed terms misses an ended term',
    file: 'src/worker/view/term-changes.ts',
    find: 'living.size !== total',
    replace: 'false',
    tests: 'test/worker/view/term-changes.test.ts',
  },
  {
    name: 'a read of the changed terms misses an older copy',
    file: 'src/worker/view/term-changes.ts',
    find: 'key === termKey(newest)',
    replace: "key !== ''",
    tests: 'test/worker/view/term-changes.test.ts',
  },
  {
    name: 'a worker believes the feed of an ended term',
    file: 'src/worker/view/feed.ts',
    find: '!this.terms.living.has(message.from)',
    replace: 'false',
    tests: 'test/worker/view/feed.test.ts',
  },
  {
    name: 'a worker waits for a feed that has stopped',
    file: 'src/worker/view/feed.ts',
    find: 'LIMITS.feedSilenceMs',
    replace: '60_000',
    tests: 'test/worker/view/feed.test.ts',
  },
  {
    name: 'a late feed counts as evidence of an older copy',
    file: 'src/worker/ownership/term-loop.ts',
    find: ' && olderCopy.agreesWith(terms)',
    replace: '',
    tests: 'test/worker/view/feed.test.ts',
  },
  {
    name: 'a fed worker does not compare the terms with its own commits',
    file: 'src/worker/ownership/term-loop.ts',
    find: 'clock.now() - term.sentAt > LIMITS.termPollMs',
    replace: 'false',
    tests: 'test/worker/view/feed.test.ts',
  },
  {
    name: 'the end of a lease is noticed only by a poll',
    file: 'src/worker/view/shard-view.ts',
    find: 'isBegunKey && living.has(',
    replace: 'false && living.has(',
    tests: 'test/worker/view/feed.test.ts',
  },
  {
    name: 'a follower keeps the slot records from before a restore',
    file: 'src/worker/ownership/owner-follower.ts',
    find: '!this.lastTerms.some((term) => living.has(term))',
    replace: 'false',
    tests: 'test/worker/ownership/owner-follower.test.ts',
  },
  {
    name: 'a process subtracts usage that the sum does not include yet',
    file: 'src/worker/usage/shard-usage.ts',
    find: 'write.revision <= revision',
    replace: 'true',
    tests: 'test/worker/usage/usage.test.ts',
  },
];
