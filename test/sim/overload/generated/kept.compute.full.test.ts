/** Three known hard floods: of renewals, of keep-alives, and of a leak. The files `kept-*` have the others. */
import { test } from 'vitest';
import { expectNoHarm, FLOOD, HOLDER, SMALL } from './kept.ts';
import type { Scenario } from './scenario.ts';

test.each<[string, Partial<Scenario>]>([
  ['a flood renews its locks in a loop', { flood: { ...FLOOD, op: 'renew', isOpenLoop: true } }],
  [
    'a flood of keep-alives takes 17 ops for each',
    {
      applications: SMALL,
      flood: { ...FLOOD, op: 'session.keepalive', connections: 4, frameOps: 256, isOpenLoop: true },
    },
  ],
  [
    'a leak fills three owners, and one of them stops',
    {
      leak: 'binary',
      owners: 3,
      event: 'stop',
      eventAtMs: 8_000,
      applications: [
        { ...HOLDER, locks: 100, waiters: 3 },
        { ...HOLDER, holds: 'session', locks: 100 },
      ],
      flood: { ...FLOOD, connections: 0 },
    },
  ],
])('%s', (_, scenario) => expectNoHarm(scenario));
