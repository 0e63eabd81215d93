/**
 * Finds and ends a command and all processes that it started. The command shares its process group with
 * the caller's script or pipeline, and its descendants may leave that group, so the group does not identify them.
 */
import { setTimeout as pause } from 'node:timers/promises';
import { markOf } from './mark.ts';
import { listProcesses, type ProcessInfo, sendSignal } from './process-table.ts';

/** Identifies the processes of a command. The children of these processes belong to the command, too. */
export interface Lineage {
  /** The command itself. Undefined until it has started. */
  readonly root?: Pick<ProcessInfo, 'pid' | 'startTime'> | undefined;
  readonly mark?: string | undefined;
  /** Set only if the command has a process group of its own. */
  readonly group?: number | undefined;
}

export type Selection = (process: ProcessInfo) => boolean;

const ALL: Selection = () => true;
const POLL_MS = 20;
/** Killed processes are gone within milliseconds, unless they are blocked in device I/O. */
const KILLED_MS = 2_000;
/** Processes of another user can't be stopped, and may keep forking forever. */
const STOP_PASSES_MAX = 10;

export class Descendants {
  /** Start times by pid. A process that was seen once stays known when its parent exits. */
  private known = new Map<number, string>();
  private readonly marks = new Set<string>();
  /** The mark of an enclosing `holdfast run`. Unrelated processes have this mark, too. */
  private readonly outerMark = markOf(process.pid);
  private group: number | undefined;

  add({ root, mark, group }: Lineage): void {
    if (root !== undefined) this.known.set(root.pid, root.startTime);
    if (mark !== undefined) this.marks.add(mark);
    this.group = group;
  }

  /** Returns the command's processes that have not exited. */
  list(selection = ALL): ProcessInfo[] {
    const all = listProcesses().filter(({ state }) => state !== 'exited');
    const marks = new Map(this.marks.size === 0 ? [] : all.map(({ pid }) => [pid, markOf(pid)]));
    const found = new Map<number, ProcessInfo>();
    for (let count = -1; count < found.size;) {
      count = found.size;
      for (const one of all) {
        const mark = marks.get(one.pid);
        if (!found.has(one.parent) && !this.isOurs(one, mark)) continue;
        found.set(one.pid, one);
        // A nested `holdfast run` gives its command a new mark.
        if (mark !== undefined && mark !== this.outerMark) this.marks.add(mark);
      }
    }
    this.known = new Map([...found.values()].map(({ pid, startTime }) => [pid, startTime]));
    return [...found.values()].filter(selection);
  }

  private isOurs({ pid, startTime, group }: ProcessInfo, mark: string | undefined): boolean {
    if (mark !== undefined && this.marks.has(mark)) return true;
    return this.known.get(pid) === startTime || group === this.group;
  }

  /** Sends SIGTERM. Returns whether there was a process to send it to. */
  terminate(selection = ALL): boolean {
    const processes = this.list(selection);
    for (const { pid } of processes) sendSignal(pid, 'SIGTERM');
    // A stopped process can't handle SIGTERM until it continues.
    for (const { pid } of processes) sendSignal(pid, 'SIGCONT');
    return processes.length > 0;
  }

  /** Stops all processes before it sends SIGKILL, so that none of them forks a child that would be missed. */
  kill(selection = ALL): void {
    const stopped = new Set<number>();
    for (let pass = 0; pass < STOP_PASSES_MAX; pass++) {
      const more = this.list(selection).filter(({ pid }) => !stopped.has(pid));
      if (more.length === 0) break;
      for (const { pid } of more) {
        sendSignal(pid, 'SIGSTOP');
        stopped.add(pid);
      }
    }
    for (const pid of stopped) sendSignal(pid, 'SIGKILL');
  }

  /** Kills the processes until none is left. Returns the pids of any that can't be killed. */
  async killAndWait(selection = ALL): Promise<number[]> {
    const giveUpAt = performance.now() + KILLED_MS;
    while (this.list(selection).length > 0) {
      this.kill(selection);
      await pause(POLL_MS);
      if (performance.now() > giveUpAt) return this.list(selection).map(({ pid }) => pid);
    }
    return [];
  }

  /** Resolves when all have exited, or when `isTimeUp` returns true. */
  async wait(isTimeUp: () => boolean, selection = ALL): Promise<void> {
    while (!isTimeUp() && this.list(selection).length > 0) await pause(POLL_MS);
  }
}
