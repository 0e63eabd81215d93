/**
 * Makes V8 optimize sooner while a process is young. Code that runs once per commit or frame otherwise
 * stays unoptimized for the first 20 seconds of load. The flag applies to all threads.
 */
import { tuneV8 } from './flags.ts';
import type { Clock, Timer } from '../clock.ts';

/** How long V8 optimizes eagerly after a start. By then the process has received its slots and its load. */
const WARM_UP_MS = 30_000;

/** Bytes of bytecode that a function runs between two checks whether to optimize it. */
const EAGER_BUDGET = 8_000;
const DEFAULT_BUDGET = 67_584;
/** The V8 of Node 20. Later versions don't have this flag. */
const HAS_BUDGET = process.versions.v8.startsWith('11.3.');

let timer: Timer | undefined;

/** Call this after the threads have started, because V8 rejects Node's cached code once a flag has changed. */
export function beginWarmUp(clock: Clock): void {
  if (!HAS_BUDGET || timer !== undefined) return;
  tuneV8(`--interrupt-budget=${EAGER_BUDGET}`);
  timer = clock.after(WARM_UP_MS, endWarmUp);
}

/** Also call this before a takeover, whose code runs too briefly to repay the compiler's CPU time. */
export function endWarmUp(): void {
  if (timer === undefined) return;
  timer.cancel();
  timer = undefined;
  tuneV8(`--interrupt-budget=${DEFAULT_BUDGET}`);
}
