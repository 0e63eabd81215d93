/** Mistakes that widen the limits of early releases, or lose one. */
import type { Mutation } from './mutation.ts';

const features = ['codecs', 'earlyReleases'] as const;
const RULES = 'src/lock/early-release.ts';
const RESPONSES = 'src/worker/ops/responses/early-responses.ts';
const ROUND_TRIPS = 'src/worker/ops/round-trips.ts';
const CLIENT = 'src/client/transport/calls/early-releases.ts';
const CONNECTION = 'src/client/transport/connection.ts';
const ofWorker = (title: string) => ({ tests: 'test/worker/ops/early-releases', title });
const ofClient = (title: string) => ({ tests: 'test/client/early-releases', title });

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
    name: 'a crowded worker sends interim responses',
    file: RESPONSES,
    find: '!this.rounds.isCrowded && ',
    replace: '',
    ...ofWorker('crowded'),
  },
  {
    name: 'releases are early after a read of the shard has failed',
    file: ROUND_TRIPS,
    find: 'report.isFailing || ',
    replace: '',
    ...ofWorker('has failed'),
  },
  {
    name: 'releases are early while a read of the shard is overdue',
    file: ROUND_TRIPS,
    find: ' || report.readingMs(now) >= this.stallMs',
    replace: '',
    ...ofWorker('is overdue'),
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
  {
    name: 'a client is rejected by a claim whose release is still open',
    file: CLIENT,
    find: 'release.name === name && ',
    replace: 'release.name === "" && ',
    ...ofClient('that overtakes the retry'),
  },
  {
    name: "a client trusts a rejection that its release's retry has overtaken",
    file: CLIENT,
    find: 'return sentAt <= this.#resentEndedAt;',
    replace: 'return false;',
    ...ofClient('whose response is overtaken'),
  },
  {
    name: 'a client has any number of early releases open',
    file: CLIENT,
    find: '>= EARLY_RELEASES_MAX',
    replace: '>= Infinity',
    ...ofClient('too many are open'),
  },
  {
    name: 'a close abandons an early release',
    file: CONNECTION,
    find: 'if (this.#early.isAwaited(this.#host.now())) timer',
    replace: 'if (false) timer',
    ...ofClient('through a failover'),
  },
  {
    name: 'an exit abandons an early release',
    file: CONNECTION,
    find: ' || this.#early.isAwaited(now)',
    replace: '',
    ...ofClient('keeps the process alive'),
  },
  {
    name: 'an early release keeps a thawed client on its dead socket',
    file: CONNECTION,
    find: 'this.#open.size > this.#early.returned || ',
    replace: 'this.#open.size > 0 || ',
    ...ofClient('thawed process'),
  },
  {
    name: 'the test server releases early',
    file: 'src/main.ts',
    find: 'offersEarlyReleases: false',
    replace: 'offersEarlyReleases: true',
    needsBuild: true,
    tests: 'test/cli/test-server',
    title: 'no release is early',
  },
];
