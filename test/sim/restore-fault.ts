/**
 * Replaces a store with an older copy of itself, at most once per run:
 *
 *   copy ─► more traffic ─► down ─► the copy starts ─► halted by the workers ─► accepted by an operator
 *
 * In some runs all processes restart meanwhile, so that only the recorded positions reveal the restore. In
 * some, the copy gets a higher revision, so that only its content reveals it.
 */
import { decodePosition, positionKey } from '../../src/storage/slots/positions.ts';
import { decodeHalted, HALTED_KEY, journalKey } from '../../src/storage/slots/records.ts';
import { acceptStore } from './actors/operator.ts';
import type { Cluster, RestoredStore } from './cluster.ts';
import type { ModelStore } from './world/model-store.ts';
import type { Random } from '../../harness/random.ts';

/** As with `etcdutl snapshot restore --bump-revision`. */
const BUMP = 1_000_000;

/**
 * @param up ends the outage of the store
 * @param isOver whether the time of faults is over
 */
export function restoreOlderCopy(
  cluster: Cluster,
  store: ModelStore,
  random: Random,
  up: () => void,
  isOver: () => boolean,
): void {
  const { scheduler, machines, stores } = cluster;
  /** The processes that ran when the copy started, and have not seen the halt. Each may halt the store again. */
  const unaware = new Set<string>();
  const restored: RestoredStore = {
    store,
    isAccepted: false,
    sawHalt: (process) => {
      if (!unaware.delete(process) || !restored.isAccepted) return;
      const halted = store.get(HALTED_KEY);
      if (halted === undefined || decodeHalted(halted.value).waitMs !== undefined) return;
      restored.isAccepted = false;
      acceptStore(cluster, restored, random.fork(`operator after ${process}`));
    },
  };
  const goBack = store.snapshot();
  const { revision } = store;
  const isOutdatedBy = (other: ModelStore): boolean => {
    const position = other.get(positionKey(store.name));
    const { entry, record } = position === undefined ? {} : decodePosition(position.value);
    const writes = [record, entry && store.get(journalKey(entry.term, entry.seq))];
    return writes.some((write) => write !== undefined && write.modRevision > revision);
  };
  const variant = random.pick(['plain', 'restarted', 'bumped', 'restarted and bumped']);
  const startCopy = (): void => {
    store.breakWatches();
    goBack();
    if (variant.includes('bumped')) store.compact((store.revision += BUMP));
    for (const machine of variant.includes('restarted') ? machines.keys() : []) {
      cluster.kill(machine);
      cluster.start(machine);
    }
    for (const { id } of cluster.processes) unaware.add(id);
    up();
    acceptStore(cluster, restored, random.fork('operator'));
  };
  scheduler.after(random.between(100, 6_000), `${store.name} may stop`, () => {
    if (isOver() || cluster.restored !== undefined || !stores.some(isOutdatedBy)) return;
    cluster.restored = restored;
    store.down = true;
    scheduler.after(random.between(0, 2_000), `${store.name} starts on its copy (${variant})`, startCopy);
  });
}
