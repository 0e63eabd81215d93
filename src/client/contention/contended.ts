/**
 * Passes `contended` events to the holders that listen for them. An event names only the lock, and a frame may
 * have one for each waiter. So the events of a frame are counted, and thinned out if many holders listen.
 */
import { Multimap } from '../collections/multimap.ts';
import { FEW_HOLDERS } from '../limits.ts';

export interface ContendedHolder {
  /** Counts the grants of the connection. */
  readonly serial: number;
  readonly isOver: boolean;
  readonly events: EventTarget | undefined;
}

export class Contended {
  /** By lock name. */
  readonly listeners = new Multimap<string, ContendedHolder>();
  /** For each event of a lock name, the serial number of the last grant before it. */
  readonly #events = new Map<string, number[]>();

  /** Records the event even without a listener: a lock that was granted in the same frame may be about to get one. */
  record(name: string, lastGrant: number): void {
    if (!this.#events.get(name)?.push(lastGrant)) this.#events.set(name, [lastGrant]);
  }

  notify(): void {
    for (const [name, events] of this.#events) {
      this.#events.delete(name);
      const holders = this.listeners.get(name);
      const step = Math.ceil(holders.length / FEW_HOLDERS);
      for (const holder of holders) {
        for (let i = events.length - 1; events[i] >= holder.serial && !holder.isOver; i -= step) {
          holder.events!.dispatchEvent(new Event('contended'));
        }
      }
    }
  }
}
