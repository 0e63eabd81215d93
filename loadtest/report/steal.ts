/** Steal time: the share of all CPU time that the host of a virtual machine gave to other guests. */
import { existsSync, readFileSync } from 'node:fs';
import { sum } from '../results/statistics.ts';

/** The ticks of all cores by state, from "user" to "steal". Empty without /proc. */
function readTicks(): number[] {
  return existsSync('/proc/stat')
    ? readFileSync('/proc/stat', 'latin1').split(/\s+/, 9).slice(1).map(Number)
    : [];
}

/** Starts counting. The returned function gives the share so far. */
export function stealFromNow(read = readTicks): () => number {
  const before = read();
  return () => {
    const ticks = read().map((count, i) => count - before[i]);
    return (ticks.at(-1) ?? 0) / Math.max(1, sum(ticks));
  };
}
