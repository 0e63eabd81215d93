/**
 * Determines the one term that takes over all slots of a dead term.
 *
 * The processes form a ring, ordered by a hash of their addresses. Worker 0 of a process is succeeded by
 * worker 0 of the next process, worker 1 by worker 1 of the process after that, and so on. So a successor is
 * known in advance, is in another process if there is one, and succeeds only one worker if all processes
 * have the same number of them. A process that restarts at its address does not displace its successors.
 *
 * A dead term has no record, so its id carries what this needs, in hexadecimal:
 *
 *   10 random digits · 4 for the position on the ring · 2 for the worker
 */
import { candidates } from './candidates.ts';
import type { TermRecord } from '../records.ts';
import { addressHash } from '../rendezvous.ts';

export function newTermId(address: string, worker: number, randomHex: (bytes: number) => string): string {
  return randomHex(5) + addressHash(address).slice(0, 4) + worker.toString(16).padStart(2, '0');
}

const positionOf = (term: string): string => term.slice(10, 14);
const workerOf = (term: string): number => Number.parseInt(term.slice(14), 16);

/** Whether both terms are of the same worker, or of its restart at the same address. */
export const isSameWorker = (a: string, b: string): boolean => a.slice(10) === b.slice(10);

export class Successors {
  private readonly living: ReadonlyMap<string, TermRecord>;
  private readonly regions: readonly string[];
  /** The terms at each position, by worker. */
  private readonly ring: readonly (readonly string[])[];
  /** A takeover asks for the successor of the same term once per slot. */
  private readonly known = new Map<string, string | undefined>();

  /** @param regions the regions of the shard's place, if any */
  constructor(living: ReadonlyMap<string, TermRecord>, regions: readonly string[] = []) {
    this.living = living;
    this.regions = regions;
    this.ring = ringOf(candidates(living, regions));
  }

  /** Returns undefined if no term lives. */
  successorOf(dead: string): string | undefined {
    const { known, ring } = this;
    if (!known.has(dead)) known.set(dead, nextOnRing(dead, ring));
    return known.get(dead);
  }

  /** Returns the successor that a living term will have if its process dies, or undefined if that is alone. */
  standbyOf(term: string): string | undefined {
    if (this.ring.length > 1) return this.successorOf(term);
    const process = this.living.get(term)?.process;
    const survivors = new Map([...this.living].filter(([, record]) => record.process !== process));
    return new Successors(survivors, this.regions).successorOf(term);
  }
}

function ringOf(terms: readonly string[]): string[][] {
  const byPosition = new Map<string, string[]>();
  for (const term of terms.toSorted((a, b) => workerOf(a) - workerOf(b) || (a < b ? -1 : 1)))
    byPosition.set(positionOf(term), [...(byPosition.get(positionOf(term)) ?? []), term]);
  return [...byPosition.keys()].sort().map((position) => byPosition.get(position)!);
}

function nextOnRing(dead: string, ring: readonly (readonly string[])[]): string | undefined {
  if (ring.length === 0) return undefined;
  const position = positionOf(dead);
  const worker = workerOf(dead);
  const others = [
    ...ring.filter(([term]) => positionOf(term) > position),
    ...ring.filter(([term]) => positionOf(term) < position),
  ];
  const terms = others.length > 0 ? others[worker % others.length] : ring[0];
  return terms[worker % terms.length];
}
