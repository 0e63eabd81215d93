/** Faults in quotas, events and listings (mutations.ts). */
import type { Mutation } from './mutation.ts';

export const REPORT_MUTATIONS: readonly Mutation[] = [
  {
    name: 'a lost slot still counts toward the quotas',
    file: 'src/worker/ops/slots/slot-registry.ts',
    find: 'this.usage.remove(',
    replace: 'void (',
    profile: 'quotas',
    seeds: 30,
  },
  {
    name: 'the quotas ignore what other workers have granted',
    file: 'src/worker/ops/quotas.ts',
    find: ' - locks - waiters',
    replace: '',
    profile: 'quotas',
    seeds: 30,
  },
  {
    name: 'the quotas reject the retry of a granted acquire',
    file: 'src/worker/ops/quotas.ts',
    find: ' && !isRetry(slot, op)',
    replace: '',
    profile: 'quotas',
    seeds: 30,
  },
  {
    name: 'a released claim gets the event "lost"',
    file: 'src/lock/endings.ts',
    find: ' && reason !== EndReason.released',
    replace: '',
    profile: 'calm',
    seeds: 30,
  },
  {
    name: 'the event "lost" is not sent for expired claims',
    file: 'src/lock/endings.ts',
    find: 'reason !== EndReason.released',
    replace: 'reason === EndReason.forced',
    profile: 'calm',
    seeds: 30,
  },
  {
    name: 'a listing ignores slots that no page covers',
    file: 'src/api/multi-step/listing/listing.ts',
    find: 'const gaps = this.gapsBefore(next);',
    replace: 'const gaps: number[] = [];',
    profile: 'side',
    seeds: 30,
  },
  {
    name: 'a listing repeats the lock at its cursor',
    file: 'src/worker/ops/responses/listing.ts',
    find: 'cursor.key) > 0',
    replace: 'cursor.key) >= 0',
    profile: 'calmSide',
    seeds: 30,
  },
  {
    name: 'a page that was begun in one term is confirmed by the next',
    file: 'src/worker/ops/scans/scanner.ts',
    find: 'shard.currentTerm === term',
    replace: 'true',
    tests: 'test/worker/ops/scans',
  },
];
