/** Lowers the scheduling priority of the calling thread. */
import { readlinkSync } from 'node:fs';
import { setPriority } from 'node:os';

/**
 * On a scale up to 19: high enough that lock operations hardly wait, and low enough that this thread still
 * runs when all cores are busy.
 */
const NICE = 10;

/** Only Linux has per-thread priorities. Elsewhere this does nothing. */
export function yieldToOtherThreads(): void {
  if (process.platform !== 'linux') return;
  try {
    // `<process>/task/<thread>`
    setPriority(Number(readlinkSync('/proc/thread-self').split('/').at(-1)), NICE);
  } catch {
    // Not permitted, or /proc is missing. The thread keeps its normal priority.
  }
}
