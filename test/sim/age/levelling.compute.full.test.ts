/**
 * Checks that nothing grows with the age of a cluster.
 *
 *   HOLDFAST_SIM_AGE_MINUTES=180   the simulated time, at least 12; also prints the sizes
 */
import { env, stdout } from 'node:process';
import { expect, it } from 'vitest';
import { GROUPS } from '../../../src/lock/journal/group-checkpoint.ts';
import { EXPIRED_SESSIONS_MAX } from '../../../src/lock/session-state/session-losses.ts';
import { LIMITS } from '../../../src/platform/limits.ts';
import { bundled } from '../bundled.ts';
import type * as QuietCluster from './quiet-cluster.ts';

/** Two thirds of it fill the journal, and outlast the memory of keyed tokens. */
const MINUTES = Number(env.HOLDFAST_SIM_AGE_MINUTES ?? 12);
/** A leak grows by half from the second third of the run to the last, and by at least one for each kill. */
const NOISE = { factor: 1.2, count: 3 };

/** The sizes that may still be rising at the end of the run, with their limits. */
const CAPPED: readonly (readonly [RegExp, number])[] = [
  // Remembered processes, and the two living peers.
  [/^(Membership\.peers|Peer\.|FrameWriter\.groups|Evictor\.)|\.suspect/, LIMITS.absentSuspectsMax + 2],
  [/^InboundForwards\.terms/, LIMITS.slotsOverRegions],
  [/^KnownSessions\./, LIMITS.knownSessionSlotsMax],
  [/^SessionEvents\./, 65_536],
  [/^SessionLosses\.expired/, LIMITS.slotsOverRegions * EXPIRED_SESSIONS_MAX],
  [/^ShardTtls\.judged/, 4_096],
  [/^UsageTable\./, 2 * LIMITS.usageEntriesMax],
  [/^keys group-checkpoint/, 3 * GROUPS],
  // Work in progress, of which a census finds more or less by chance: a page for each term, and a head for each slot.
  [/^Outbox\d*\.streams\.entries$/, 3 * LIMITS.trailPageEntries],
  [/^Heads\.changed$/, LIMITS.slotsOverRegions],
  // The trail is published and trimmed between two restarts, in which 250 clients commit at least twice each.
  [/^keys trail$/, 500],
];

it(
  'keys and collections level off under a trickle of new names, sessions, keys and processes',
  async () => {
    const { runQuietCluster } = bundled('age/quiet-cluster.ts') as typeof QuietCluster;
    const { peaks, problems, grantsPerClient } = await runQuietCluster(MINUTES);
    expect(problems).toEqual([]);
    const [, middle, last] = peaks;
    const lineOf = (name: string): string =>
      `${name}: ${peaks.map((peak) => peak.get(name) ?? 0).join(' → ')}`;
    const names = [...last.keys()].filter((name) => last.get(name)! > 0 && name !== 'Front.clients').sort();
    if (env.HOLDFAST_SIM_AGE_MINUTES !== undefined) stdout.write(`${names.map(lineOf).join('\n')}\n`);
    const boundOf = (name: string): number =>
      CAPPED.find(([pattern]) => pattern.test(name))?.[1] ??
      NOISE.factor * (middle.get(name) ?? 0) + NOISE.count;
    expect(names.filter((name) => last.get(name)! > boundOf(name)).map(lineOf)).toEqual([]);
    expect(grantsPerClient).toBeGreaterThan(1);
    expect(names).toEqual(expect.arrayContaining(['keys journal', 'keys trail', 'OwnerMap.byId']));
  },
  MINUTES * 60_000,
);
