/** Mutations of the rules of pipelined commits. */
import type { Mutation } from './mutation.ts';

const TERM = 'src/worker/term/term.ts';
const ROUND_TRIPS = 'src/worker/ops/round-trips.ts';
const TESTS = 'test/worker/term/pipeline';

export const PIPELINE_MUTATIONS: readonly Mutation[] = [
  {
    name: 'an early commit needs only a living term, not its predecessor',
    file: 'test/sim/world/model-connection.ts',
    find: 'found !== undefined && Buffer.compare(found.value, value) === 0',
    replace: 'found !== undefined',
    profile: 'far',
    seeds: 10,
  },
  {
    name: 'an early commit that has failed counts as committed',
    file: TERM,
    find: '    return isFound || succeeded;',
    replace: '    return true;',
    violates: 'does not follow its predecessor',
    profile: 'far',
    seeds: 10,
  },
  {
    name: 'entries that were found behind the oldest commit are written again',
    file: TERM,
    find: '      this.foundSeq = seq;\n',
    replace: '',
    tests: TESTS,
  },
  {
    name: 'an early commit without a reply counts as one that never happened',
    file: TERM,
    find: "let open: OpenAttempt = early === undefined ? 'none' : 'early';",
    replace: "let open: OpenAttempt = 'none';",
    tests: TESTS,
  },
  {
    name: 'an early commit counts as one that never happened once its term is over',
    file: TERM,
    find: "return open === 'early' ? 'lostUnknown' : 'lost';",
    replace: "return 'lost';",
    tests: TESTS,
  },
  {
    name: 'an early read succeeds although the term is gone',
    file: TERM,
    find: 'succeeded: revision >= known',
    replace: 'succeeded: true',
    tests: TESTS,
  },
  {
    name: 'a read that is retried takes the commits behind it for the end of the term',
    file: TERM,
    find: ' || isOvertaken',
    replace: '',
    tests: TESTS,
  },
  {
    name: 'a handover is sent behind other round trips',
    file: ROUND_TRIPS,
    find: 'pipeline.mayFollow() && !this.hasChanges(checkpoints)',
    replace: 'pipeline.mayFollow()',
    tests: TESTS,
  },
  {
    name: 'round trips are sent behind a handover',
    file: ROUND_TRIPS,
    find: 'allowsFollowers = !hasChanges && ',
    replace: 'allowsFollowers = ',
    tests: TESTS,
  },
  {
    name: 'the success of one round confirms all that were sent',
    file: ROUND_TRIPS,
    find: 'this.succeededRounds = sent.number;',
    replace: 'this.succeededRounds = this.sentRounds;',
    tests: TESTS,
  },
  {
    name: 'the audit records of a commit in flight are overwritten',
    file: ROUND_TRIPS,
    find: 'allowsFollowers ? new Uint8Array(taken) : taken',
    replace: 'allowsFollowers ? taken : taken',
    tests: TESTS,
  },
];
