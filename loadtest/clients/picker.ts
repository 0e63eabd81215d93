/** Chooses the lock names that a client uses. */
import type { Popularity } from '../workload.ts';
import type { Client } from './client.ts';
import { Zipf } from './popularity.ts';

/** How many times to draw again if a name is already held or picked. */
const TRIES = 64;

export class Picker {
  /** Undefined if each client has private names. */
  private readonly zipf: Zipf | undefined;
  private readonly namesEach: number;

  /** @param names with private names, at least one per client */
  constructor(popularity: Popularity, names: number, clients: number) {
    if (popularity === 'own') {
      this.namesEach = Math.floor(names / clients);
    } else {
      this.namesEach = 0;
      this.zipf = new Zipf(names, popularity === 'uniform' ? 0 : popularity.zipf);
    }
  }

  firstNameOf(client: number): number {
    return client * this.namesEach;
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
        this.zipf === undefined
          ? client.firstName + (client.usedNames++ % this.namesEach)
          : this.zipf.pick(Math.random());
      if (!isTaken(name)) names.push(name);
    }
    return names;
  }
}
