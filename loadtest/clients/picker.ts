/** Chooses the lock names that a client uses. */
import type { Pool } from '../pools.ts';
import { Zipf } from '../zipf.ts';
import type { Client } from './client.ts';

/** How many times to draw again if a name is already held or picked. */
const TRIES = 64;

export class Picker {
  private readonly first: number;
  /** Undefined if each client has private names. */
  private readonly zipf: Zipf | undefined;
  private readonly namesEach: number;

  /**
   * @param clients those of all processes that share the pool. With private names, it has at least one for each.
   */
  constructor({ popularity, first, count }: Omit<Pool, 'parts'>, clients: number) {
    this.first = first;
    this.namesEach = Math.floor(count / clients);
    this.zipf = popularity === 'own' ? undefined : new Zipf(count, popularity);
  }

  /**
   * Picks distinct names that the client does not hold. Returns fewer than `times` if it runs out of tries.
   */
  pick(client: Client, times: number): number[] {
    const names: number[] = [];
    const isTaken = (name: number): boolean =>
      names.includes(name) || [...client.held.values()].some((held) => held.name === name);
    for (let i = 0; names.length < times && i < TRIES * times; i++) {
      const name =
        this.first +
        (this.zipf === undefined
          ? client.number * this.namesEach + (client.usedNames++ % this.namesEach)
          : this.zipf.pick(Math.random()));
      if (!isTaken(name)) names.push(name);
    }
    return names;
  }
}
