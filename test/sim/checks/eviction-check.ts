/**
 * Checks each eviction when it is written: the evictor must not have been evicted by its victim since it
 * voted, and in some profiles the victim must really be dead, frozen or impaired.
 */
import { decodeEvicted, EVICTED_PREFIX, voteKey } from '../../../src/storage/slots/records.ts';
import type { Cluster } from '../cluster.ts';
import type { SimProcess } from '../process.ts';
import type { ModelStore } from '../world/model-store.ts';

/** A process that has just resumed may not have rebutted the votes yet. */
const RESUMED_MS = 50;
/** After a fault, a link needs up to 3 s to reconnect, and as long again to lose the grade `slow`. */
const IMPAIRED_MS = 6_500;

/** @param mustBeJustified whether evicting a running process is a violation */
export function watchEvictions(cluster: Cluster, mustBeJustified: boolean): void {
  for (const store of cluster.stores) {
    store.watchers.add((events) => {
      for (const { key, value } of events) {
        if (value === undefined || !key.startsWith(EVICTED_PREFIX)) continue;
        const victim = key.slice(EVICTED_PREFIX.length);
        checkNotMutual(cluster, store, victim);
        const process = cluster.processes.find(({ id }) => id === victim);
        const { cause } = decodeEvicted(value);
        if (cause === 'unresponsive' && process !== undefined && wasImpaired(cluster, process)) continue;
        if (mustBeJustified && process !== undefined && process.ranForMs > RESUMED_MS)
          cluster.violate('liveness', `${victim} is running, but was evicted as ${cause}`);
      }
    });
  }
}

/** Whether the process has just had a network fault or a paused thread. */
function wasImpaired({ network }: Cluster, { machine, clock, front }: SimProcess): boolean {
  return Math.min(network.untroubledMs(machine), clock.now() - front.undisturbedSince()) < IMPAIRED_MS;
}

function checkNotMutual(cluster: Cluster, { log, name }: ModelStore, victim: string): void {
  const evictor = processOf(log.at(-1)!.by);
  const vote = voteKey(victim, evictor);
  const votedAt = log.findLastIndex(({ changes }) =>
    changes.some(({ key, value }) => key === vote && value !== undefined),
  );
  const wasEvicted = log
    .slice(votedAt + 1)
    .some(
      ({ by, changes }) =>
        processOf(by) === victim && changes.some(({ key }) => key === EVICTED_PREFIX + evictor),
    );
  if (wasEvicted) cluster.violate('liveness', `${evictor} and ${victim} evicted each other from ${name}`);
}

/** Writers are named after their process and thread, such as `p0.1.0`. */
function processOf(writer: string): string {
  return writer.slice(0, writer.lastIndexOf('.'));
}
