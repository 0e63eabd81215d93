/**
 * Detects whether a signal was sent to the whole process group (Ctrl-C, a hangup, `kill %1`) or only to
 * `holdfast run`. The command has already received a signal to the group, and must not get it twice. Node
 * does not report a signal's sender, so a shell waits in the same group and reports the signals that reach
 * it. As a child of `run`, it also gets the signal of a supervisor that signals each process in turn.
 */
import { createInterface } from 'node:readline';
import { Assistant } from './assistant.ts';

/**
 * Two equal signals may be merged in one process and not in the other, so an unmatched report expires after
 * this time.
 */
const REPORT_MS = 1_000;

/** Prints the name of each signal, and an empty line for each line that it reads. A signal interrupts `read`. */
const SCRIPT = `
for name; do trap "echo SIG$name; interrupted=1" $name; done
while :; do
  interrupted=
  if read -r line; then echo; elif [ -z "$interrupted" ]; then exit; fi
done`;

export class Witness {
  private readonly shell: Assistant;
  private reports: { readonly signal: string; readonly at: number }[] = [];
  private awaited: { readonly signal: string; settle(hasReceived: boolean): void }[] = [];
  /** One callback for each line that the shell has not echoed yet. */
  private readonly waiting: (() => void)[] = [];

  constructor(signals: readonly NodeJS.Signals[], descriptors: readonly number[]) {
    const names = signals.map((signal) => signal.slice('SIG'.length));
    this.shell = new Assistant('/bin/sh', ['-c', SCRIPT, 'sh', ...names], { detached: false, descriptors });
    createInterface({ input: this.shell.output }).on('line', (line) => {
      if (line === '') return this.waiting.shift()?.();
      this.dropReportsBefore(performance.now() - REPORT_MS);
      const awaited = this.awaited.find(({ signal }) => signal === line);
      if (awaited !== undefined) awaited.settle(true);
      else this.reports.push({ signal: line, at: performance.now() });
    });
  }

  /**
   * Call this once for each signal that this process receives.
   * @param graceMs how much later the signal may reach the shell
   */
  async hasReceived(signal: NodeJS.Signals, graceMs = 0): Promise<boolean> {
    this.dropReportsBefore(performance.now() - REPORT_MS);
    await this.synchronize();
    const index = this.reports.findIndex((report) => report.signal === signal);
    if (index >= 0) this.reports.splice(index, 1);
    if (index >= 0 || graceMs === 0) return index >= 0;
    return new Promise((resolve) => {
      const settle = (hasReceived: boolean): void => {
        clearTimeout(timer);
        this.awaited = this.awaited.filter((other) => other.settle !== settle);
        resolve(hasReceived);
      };
      const timer = setTimeout(settle, graceMs, false);
      this.awaited.push({ signal, settle });
    });
  }

  /** Resolves when the shell has reported all signals so far. It runs its traps before it echoes a line. */
  synchronize(): Promise<void> {
    const echoed = new Promise<void>((resolve) => this.waiting.push(resolve));
    this.shell.writeLine('');
    return Promise.race([echoed, this.shell.exited]);
  }

  resume(): void {
    this.shell.resume();
  }

  stop(): Promise<void> {
    return this.shell.stop();
  }

  private dropReportsBefore(time: number): void {
    this.reports = this.reports.filter(({ at }) => at >= time);
  }
}
