/**
 * A rolling restart as docs/operating/cluster.md describes it, for the profiles that have `rollout: true`. The
 * first process keeps running and gets all the load. Each of the others is restarted:
 *
 *   calm ─► SIGTERM ─► exited ─► started ─► owns its share ─► calm ─► the next one
 */
import { LIMITS } from '../../src/platform/limits.ts';
import { until } from '../../harness/patience.ts';
import { pause } from '../../harness/servers/holdfast.ts';
import type { ManagedProcess, Processes } from '../../harness/servers/processes.ts';
import { scrapeSum } from '../system/scrape.ts';

const CALM_MS = 2_000;
const POLL = { timeout: 60_000, interval: 500 };
/** Rendezvous hashing gives a process somewhat more or less than an even share. */
const SHARE_MIN = 0.9;

/**
 * Restarts the processes while `load` runs, and resolves with its result.
 *
 * @param mustFit whether the restarts must be over before the load is
 * @throws Error if a process fails to stop, or is evicted
 */
export async function duringRollout<T>(
  { places }: Processes,
  load: Promise<T>,
  warmupSeconds: number,
  mustFit: boolean,
): Promise<T> {
  let isLoaded = true;
  const restarts = restartAll(places, warmupSeconds * 1_000).then(() => {
    if (mustFit && !isLoaded) throw new Error('the rolling restart took longer than the load');
  });
  const ended = load.finally(() => (isLoaded = false));
  // A restart that outlived a failed load would leave its process running.
  await Promise.allSettled([ended, restarts]);
  await restarts;
  for (const place of places) await checkNoEvictions(place);
  return ended;
}

async function restartAll(places: readonly ManagedProcess[], afterMs: number): Promise<void> {
  await pause(afterMs);
  for (const place of places.slice(1)) {
    await pause(CALM_MS);
    // The restart resets its counters.
    await checkNoEvictions(place);
    const { code, signal } = await place.stop();
    if (code !== 0) throw new Error(`${place.name} ended with ${code ?? signal}`);
    await place.start();
    await until(async () => (await place.slotsOwned()) >= (SHARE_MIN * LIMITS.slots) / places.length, POLL);
  }
}

async function checkNoEvictions({ name, url }: ManagedProcess): Promise<void> {
  if ((await scrapeSum(url, 'holdfast_evictions_total')) > 0) throw new Error(`${name} evicted a process`);
}
