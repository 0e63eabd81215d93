/** Mistakes in the rules that decide when a process is evicted. mutations.ts explains the format. */
import type { Mutation } from './mutation.ts';

const EVICTION = 'src/worker/term/eviction/eviction.ts';
const DEFENCE = 'src/worker/term/eviction/eviction-defence.ts';
const SUSPECTS = 'src/cluster/membership/peer.ts';
const PARTIAL_TESTS = 'test/sim/partial-faults';
const MEMBERSHIP_TESTS = 'test/cluster/membership/membership';
const EVICTION_TESTS = 'test/worker/term/eviction/eviction';
const REGIONS_TESTS = 'test/worker/term/eviction/regions';
const REGION_FAULTS_TESTS = 'test/sim/region-faults';
const SUSPECTS_TESTS = 'test/cluster/membership/suspects';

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
    find: '2 * votes.length > voters.size',
    replace: '2 * votes.length >= voters.size',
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
    file: 'src/worker/term/eviction/evictor.ts',
    find: 'if (cause === eviction.cause || (cause !== undefined && !this.actsOn(cause))) continue;',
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
    file: 'src/worker/ops/op-intake.ts',
    find: ': LIMITS.cachedAgeMsMax',
    replace: ': LIMITS.leaseTtlMs',
    tests: EVICTION_TESTS,
  },
  {
    name: 'a stalled process takes its own stall for the silence of others',
    file: 'src/platform/stall-detector.ts',
    find: 'Math.min(gapMs, 1.5 * healthSampleMs)',
    replace: 'gapMs',
    tests: SUSPECTS_TESTS,
  },
  {
    name: 'a late copy of its first transaction brings an evicted term back',
    file: 'src/worker/term/term.ts',
    find: '[key, begunKey(id), HALTED_KEY]',
    replace: '[key, HALTED_KEY]',
    tests: 'test/worker/term/term',
  },
  {
    name: 'a refused connection counts although the process has a link here',
    file: SUSPECTS,
    find: ' && !hasLinkHere',
    replace: '',
    tests: SUSPECTS_TESTS,
  },
  {
    name: 'a dead process counts as running while a shard is down',
    file: 'src/api/health/members.ts',
    find: '!unreadable.has(shards[shard].name)',
    replace: 'true',
    tests: PARTIAL_TESTS,
  },
  {
    name: 'a process that is cut off keeps the waits that it cannot forward',
    file: 'src/api/wiring/front-core.ts',
    find: 'if (isCutOff) this.routing.rejectUnreachable();',
    replace: '',
    tests: PARTIAL_TESTS,
  },
  {
    name: 'an idle process does not report that it has lost a shard',
    file: 'src/worker/term/shard-delay.ts',
    find: 'report.readingMs(now)',
    replace: '0',
    tests: PARTIAL_TESTS,
  },
  {
    name: 'both ends of a broken link yield',
    file: 'src/cluster/membership/rules.ts',
    find: 'decisive === undefined ? hasHigherId',
    replace: 'decisive === undefined ? true',
    tests: MEMBERSHIP_TESTS,
  },
  {
    name: 'a shard counts as lost without a witness',
    file: 'src/cluster/membership/evidence.ts',
    find: '2 * witnesses.length > others.length',
    replace: 'true',
    tests: MEMBERSHIP_TESTS,
  },
  {
    name: 'the recovery time does not grow',
    file: 'src/cluster/membership/standing.ts',
    find: '? this.recoveryMs : 0',
    replace: '? 0 : 0',
    tests: MEMBERSHIP_TESTS,
  },
  {
    name: 'an unresponsive process can rebut its votes',
    file: 'src/worker/term/eviction/eviction.ts',
    find: "this.cause !== 'unresponsive'",
    replace: 'true',
    tests: EVICTION_TESTS,
  },
  {
    name: 'a region is evicted as soon as a process within a region would be',
    file: EVICTION,
    find: 'Math.max(rebutBy, this.outlastsLeaseAt(times))',
    replace: 'rebutBy',
    tests: REGION_FAULTS_TESTS,
  },
  {
    name: 'a silent region keeps its slots until its leases expire',
    file: 'src/worker/term/eviction/evictor.ts',
    find: "cause === 'silent' || ",
    replace: '',
    tests: REGION_FAULTS_TESTS,
  },
  {
    name: 'a refused connection proves a death from another region',
    file: EVICTION,
    find: ' && before[0].region === process.region',
    replace: '',
    tests: REGIONS_TESTS,
  },
  {
    name: 'a vote counts although it was withdrawn after the count',
    file: EVICTION,
    find: 'compares.push(...counted.slice(0, LIMITS.txnOpsMax - compares.length));',
    replace: '',
    tests: REGIONS_TESTS,
  },
  {
    name: 'a read that a near read has overtaken counts as evidence of an older copy',
    file: 'src/worker/shard/view/shard-view.ts',
    find: 'if (this.terms !== before) return false;',
    replace: '',
    tests: REGIONS_TESTS,
  },
];
