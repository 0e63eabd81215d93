/** Mistakes that widen the limits of early releases, or lose one. */
import type { Mutation } from './mutation.ts';

const features = ['codecs', 'earlyReleases'] as const;
const RULES = 'src/lock/early-release.ts';
const RESPONSES = 'src/worker/ops/responses/early-responses.ts';
const ROUND_TRIPS = 'src/worker/ops/round-trips.ts';
const ofWorker = (title: string) => ({ tests: 'test/worker/ops/early-releases', title });

export const EARLY_RELEASE_MUTATIONS: readonly Mutation[] = [
  {
    name: 'an early release is confirmed before its commit',
    file: RESPONSES,
    find: 'add(round: Round, connection: number, id: number, slot: number, receivedAt: number): void {\n',
    replace:
      'add(round: Round, connection: number, id: number, slot: number, receivedAt: number): void {\n' +
      '    round = this.atOnce;\n',
    profile: 'kills',
    features,
    seeds: 3,
  },
  {
    name: 'a claim with a lock delay is released early',
    file: RULES,
    find: ' && lockDelayAt(arena, at) === 0',
    replace: '',
    profile: 'calm',
    features,
    seeds: 5,
  },
  {
    name: "a firing's claim is released early",
    file: 'src/lock/claim-ops.ts',
    find: ' && !isFiring',
    replace: '',
    profile: 'calm',
    features: [...features, 'jobs'],
    seeds: 3,
  },
  {
    name: 'a claim with a long TTL is released early',
    file: RULES,
    find: 'LIMITS.earlyTtlMsMax',
    replace: 'LIMITS.ttlMsMax',
    ...ofWorker('longer TTL'),
  },
  {
    name: 'the fast path makes every release early',
    file: 'src/worker/ops/fast-path/fast-path.ts',
    find: 'view.getFloat64(record + ARGUMENT, true) !== 0 && ',
    replace: '',
    ...ofWorker('not marked'),
  },
  {
    name: 'the general path makes every release early',
    file: 'src/lock/claim-ops.ts',
    find: 'op.isEarly && ',
    replace: '',
    ...ofWorker('not marked'),
  },
  {
    name: 'releases are early during an upgrade',
    file: RESPONSES,
    find: ' && this.upgrade.isFinal',
    replace: '',
    ...ofWorker('before the upgrade is final'),
  },
  {
    name: 'a crowded worker sends interim responses',
    file: RESPONSES,
    find: '!this.rounds.isCrowded && ',
    replace: '',
    ...ofWorker('crowded'),
  },
  {
    name: 'a round lingers although a caller waits for it',
    file: ROUND_TRIPS,
    find: 'open.count > open.earlyReleases || ',
    replace: '',
    ...ofWorker('shares its commit'),
  },
  {
    name: 'a round lingers in a stop',
    file: ROUND_TRIPS,
    find: 'isAwaited || this.stopping || ',
    replace: 'isAwaited || ',
    ...ofWorker('at once in a stop'),
  },
];
