/**
 * Finds the busiest locks of a service that has no `/v1/top`, such as version 0.1.0. It lists the locks
 * repeatedly and compares each list with the previous one.
 */
import { setTimeout as pause } from 'node:timers/promises';
import type { Holdfast, LockState } from '../../client/index.ts';
import { openClient, type ServiceFlags } from './service.ts';

/** The most locks to read per list. Reading more would load the service and add little to the table. */
const LOCKS_MAX = 10_000;
const PAGE = 1_000;
const KEYS = { waiters: 'queueLength', held: 'heldMs', rate: 'changesPerSecond' } as const;

export interface FollowFlags extends ServiceFlags {
  readonly sort: keyof typeof KEYS;
  readonly prefix?: string;
  /** In milliseconds. */
  readonly interval: number;
}

export interface Activity {
  readonly name: string;
  readonly queueLength: number;
  /** A lower bound: the time since the oldest holder was first seen. */
  readonly heldMs: number;
  readonly changesPerSecond: number;
  readonly state: LockState;
}

interface Seen {
  readonly revision: number;
  readonly fencingToken: number | undefined;
  readonly since: number;
}

export class Activities {
  private seen = new Map<string, Seen>();
  private seenAt: number | undefined;

  /** Returns the locks, busiest first. `now` is in milliseconds on any clock. */
  update(locks: readonly LockState[], now: number, order: FollowFlags['sort']): Activity[] {
    const seconds = this.seenAt === undefined ? Infinity : (now - this.seenAt) / 1_000;
    const seen = new Map<string, Seen>();
    const all = locks.map((state): Activity => {
      const { name, revision, holders, queueLength } = state;
      const before = this.seen.get(name);
      const fencingToken = holders[0]?.fencingToken;
      const isSame = before !== undefined && before.fencingToken === fencingToken;
      const since = isSame ? before.since : now;
      seen.set(name, { revision, fencingToken, since });
      const changes = before === undefined ? 0 : Math.max(0, revision - before.revision);
      const heldMs = fencingToken === undefined ? 0 : now - since;
      return { name, queueLength, heldMs, changesPerSecond: changes / seconds, state };
    });
    this.seen = seen;
    this.seenAt = now;
    const key = KEYS[order];
    return all.sort((a, b) => b[key] - a[key] || b.queueLength - a.queueLength || (a.name < b.name ? -1 : 1));
  }
}

/** Calls `show` with the locks after each interval, until it returns false. */
export async function followLists(flags: FollowFlags, show: (all: Activity[]) => boolean): Promise<void> {
  const client = openClient(flags);
  const activities = new Activities();
  activities.update(await listOf(client, flags), performance.now(), flags.sort);
  let continues = true;
  while (continues) {
    await pause(flags.interval);
    continues = show(activities.update(await listOf(client, flags), performance.now(), flags.sort));
  }
}

async function listOf(client: Holdfast, { prefix }: FollowFlags): Promise<LockState[]> {
  const locks: LockState[] = [];
  for await (const state of client.list({ prefix, limit: PAGE })) {
    if (locks.push(state) >= LOCKS_MAX) break;
  }
  return locks;
}
