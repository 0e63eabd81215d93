/** Ways for an aborted acquire to leave a claim that nobody knows of (mutations.ts). */
import type { Mutation } from './mutation.ts';

const file = 'src/lock/claim-ops.ts';
const features = ['codecs', 'aborts'] as const;

export const ABORT_MUTATIONS: readonly Mutation[] = [
  {
    name: 'a release that overtakes its acquire leaves no trace',
    file,
    find: '  recordToken(decision, op);\n',
    replace: '',
    profile: 'calm',
    features,
    seeds: 5,
  },
  {
    name: 'a release leaves the pending claim of an atomic batch',
    file,
    find: 'if (pending !== 0) endOneClaim(decision, pending, EndReason.released);',
    replace: '',
    profile: 'calm',
    features,
    seeds: 5,
  },
  {
    name: 'a takeover forgets a release that overtook its acquire',
    file,
    find: 'effects.withdrawn(slot, row, WithdrawReason.released, false);',
    replace: 'effects.withdrawn(slot, row, WithdrawReason.cancelled, false);',
    tests: 'test/lock/unknown-release',
  },
  {
    name: 'a wait in a session is resent after its release has been forgotten',
    file: 'src/api/multi-step/wait-or-watch.ts',
    find: 'now - this.wantedAt > requestTimeoutMs / 2',
    replace: 'false',
    tests: 'test/api/waits/released-waits',
  },
];
