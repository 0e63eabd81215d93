/** Finds out how far the upgrade has come, and what holds it up. It only reads. */
import { type Clock, sleep } from '../../platform/clock.ts';
import { longestFailureTimes } from '../../platform/failure-times.ts';
import { LIMITS } from '../../platform/limits.ts';
import { ClusterMismatch, readAll, respondsSoon } from '../../storage/slots/bootstrap.ts';
import { PREVIOUS_RELEASE } from '../../storage/slots/formats.ts';
import {
  describeProcess,
  mergeProcesses,
  readProcesses,
  type RunningProcess,
} from '../../storage/slots/processes/running.ts';
import { hasReached, releaseOf, type Stage } from '../../storage/slots/upgrade.ts';
import { ShardError, type ShardStore } from '../../storage/store.ts';

/** etcd ends a lease up to a second late, and an election adds up to 2 s. */
const LEASE_SLACK_MS = 3_000;
const LEASE_POLL_MS = 250;
const NAMED_MAX = 3;

type StartStage = Extract<Stage, 'outdated' | 'open' | 'final'>;

export const WAY_OUT =
  `A rolling upgrade works only from ${PREVIOUS_RELEASE}. Upgrade through each release in turn, ` +
  'or stop all processes and then start this version';

/** Names the first few of these processes, with their versions. */
export function describeProcesses(processes: readonly RunningProcess[]): string {
  const named = processes.slice(0, NAMED_MAX).map((one) => `${describeProcess(one)} (${one.version})`);
  const others = processes.length - named.length;
  return named.join(', ') + (others > 0 ? ` and ${others} more` : '');
}

/** Returns why the upgrade can't become final beside these processes, or undefined if it can. */
export function obstacleAmong(processes: readonly RunningProcess[], isClosed: boolean): string | undefined {
  const holding = isClosed ? [] : processes.filter(({ allowsRollback }) => allowsRollback);
  if (holding.length > 0) return `--allow-rollback is set on ${describeProcesses(holding)}`;
  const older = processes.filter((process) => releaseOf(process) !== 'current');
  return older.length > 0 ? `an older release still runs: ${describeProcesses(older)}` : undefined;
}

/**
 * Checks that a starting process may run beside the others. Shards that don't respond are skipped.
 * @returns the latest of these three stages that any shard has reached
 * @throws ClusterMismatch
 */
export async function checkReleases(stores: readonly ShardStore[], clock: Clock): Promise<StartStage> {
  const { found } = await readAll(stores);
  const isReached = (stage: Stage): boolean =>
    found.some(({ record }) => record && hasReached(record, stage));
  const stage = (['final', 'open'] as const).find(isReached) ?? 'outdated';
  // The previous release can bootstrap a place that was added after the upgrade.
  const open = found.filter(
    ({ store, record }) => store.engine.isShared && record && !hasReached(record, 'closed'),
  );
  // Until its own upgrade is final, the previous release uses the peer key and the formats of the one before.
  const isTooOld = (process: RunningProcess): boolean =>
    stage === 'open' ? releaseOf(process) === 'outdated' : releaseOf(process) !== 'current';
  const alive = mergeProcesses(await Promise.all(open.map(({ store }) => findAlive(store, isTooOld, clock))));
  if (alive.length === 0) return stage;
  throw new ClusterMismatch(
    `this version can't run beside ${describeProcesses(alive)}. ${adviceFor(alive, stage)}`,
  );
}

function adviceFor(tooOld: readonly RunningProcess[], stage: StartStage): string {
  if (stage === 'final') return 'The upgrade is final, so stop every process of an older release';
  if (tooOld.some((process) => releaseOf(process) === 'outdated')) return WAY_OUT;
  return (
    `The upgrade to ${PREVIOUS_RELEASE} is not final, and a rolling upgrade needs that. Restart its processes ` +
    'without --allow-rollback (HOLDFAST_ALLOW_ROLLBACK) until it is, or stop all processes and then start this version'
  );
}

/** A process that has died leaves its keys behind. One is alive only if it writes them, or they outlast its lease. */
async function findAlive(
  store: ShardStore,
  which: (process: RunningProcess) => boolean,
  clock: Clock,
): Promise<RunningProcess[]> {
  const read = async (): Promise<RunningProcess[]> =>
    (await respondsSoon(store, readProcesses(store))).filter(which);
  try {
    const first = await read();
    const leaseMs = Math.max(longestFailureTimes(first).leaseMs, LIMITS.gatewayLeaseMs);
    const deadline = clock.now() + leaseMs + LEASE_SLACK_MS;
    const writtenAt = Math.max(...first.map(({ modRevision }) => modRevision));
    for (let left = first; ; left = await read()) {
      const writing = left.filter(({ modRevision }) => modRevision > writtenAt);
      if (writing.length > 0) return writing;
      if (left.length === 0 || clock.now() >= deadline) return left;
      await sleep(clock, LEASE_POLL_MS);
    }
  } catch (error) {
    // The finalizer reports the shard, and the processes that it finds there later.
    if (error instanceof ShardError) return [];
    throw error;
  }
}
