/** Mistakes in the rules that decide when a process is evicted. mutations.ts explains the format. */
import type { Mutation } from './mutation.ts';

const EVICTION = 'src/worker/takeover/eviction.ts';
const DEFENCE = 'src/worker/ownership/eviction-defence.ts';
const SUSPECTS = 'src/cluster/membership/peer.ts';
const EVICTION_TESTS = 'test/worker/takeover/eviction.test.ts';
const SUSPECTS_TESTS = 'test/cluster/membership/suspects.test.ts';

export const EVICTION_MUTATIONS: readonly Mutation[] = [
  {
    name: 'a worker does not rebut votes against its process',
    file: DEFENCE,
    find: 'this.shard.commitTermRecord();',
    replace: ';',
    profile: 'suspicions',
    seeds: 10,
  },
  {
    name: 'a suspect is evicted although it has written since the vote',
    file: EVICTION,
    find: 'hasNewTerm || wroteAt > this.votedAt',
    replace: 'hasNewTerm',
    profile: 'suspicions',
    seeds: 10,
  },
  {
    name: 'a silent process is never suspected',
    file: SUSPECTS,
    find: "this.deathCause = 'silent';",
    replace: ';',
    profile: 'failover',
    seeds: 10,
  },
  {
    name: 'two processes can evict each other',
    file: EVICTION,
    find: '{ delete: voteKey(evictor, suspect) },',
    replace: '',
    tests: EVICTION_TESTS,
  },
  {
    name: 'an eviction does not compare the term keys',
    file: EVICTION,
    find: ', ...unchanged]',
    replace: ']',
    tests: EVICTION_TESTS,
  },
  {
    name: 'half of the other processes count as a majority',
    file: EVICTION,
    find: '2 * votes > voters.size',
    replace: '2 * votes >= voters.size',
    tests: EVICTION_TESTS,
  },
  {
    name: 'a vote counts although the suspect has rebutted it',
    file: EVICTION,
    find: 'modRevision > wroteAt && ',
    replace: '',
    tests: EVICTION_TESTS,
  },
  {
    name: 'a suspicion that was rebutted is pursued again',
    file: 'src/worker/takeover/evictor.ts',
    find: 'if (host.suspects.get(process) === cause) continue;',
    replace: '',
    tests: EVICTION_TESTS,
  },
  {
    name: 'slots return at once to a process that keeps freezing',
    file: DEFENCE,
    find: 'isRepeated ? nextMs : 0',
    replace: '0',
    tests: EVICTION_TESTS,
  },
  {
    name: 'an evicted owner serves cached reads for as long as a lease lasts',
    file: 'src/worker/op-intake.ts',
    find: ': LIMITS.cachedAgeMsMax',
    replace: ': LIMITS.leaseTtlMs',
    tests: EVICTION_TESTS,
  },
  {
    name: 'a stalled process takes its own stall for the silence of others',
    file: 'src/cluster/membership/meters.ts',
    find: 'Math.min(gapMs, 1.5 * healthSampleMs)',
    replace: 'gapMs',
    tests: SUSPECTS_TESTS,
  },
  {
    name: 'a late copy of its first transaction brings an evicted term back',
    file: 'src/worker/ownership/term.ts',
    find: '[key, begunKey(id), HALTED_KEY]',
    replace: '[key, HALTED_KEY]',
    tests: 'test/worker/ownership/term.test.ts',
  },
  {
    name: 'a refused connection counts although the process has a link here',
    file: SUSPECTS,
    find: ' && !hasLinkHere',
    replace: '',
    tests: SUSPECTS_TESTS,
  },
];
