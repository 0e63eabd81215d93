/** Reads the processes of this machine: from /proc where there is one, otherwise from ps(1). */
import { execFileSync, spawnSync } from 'node:child_process';
import { readdirSync, readFileSync, readlinkSync } from 'node:fs';

export interface ProcessInfo {
  readonly pid: number;
  readonly parent: number;
  readonly group: number;
  /** ps has no portable column for the session, so it reports the group instead. */
  readonly session: number;
  /** `exited` is a zombie. In a container it may never be reaped. */
  readonly state: 'running' | 'stopped' | 'exited';
  /** Distinguishes this process from a later one with the same pid. */
  readonly startTime: string;
  /** The signal that killed a zombie. 0 if there was none, or if it is unknown. */
  readonly killedBy: number;
}

/** Also false if /proc belongs to another pid namespace. */
export const HAS_PROC = hasProc();

function hasProc(): boolean {
  try {
    return process.platform === 'linux' && readlinkSync('/proc/self') === String(process.pid);
  } catch {
    return false;
  }
}

export function listProcesses(): ProcessInfo[] {
  if (!HAS_PROC) return listWithPs();
  return readdirSync('/proc').flatMap((name) => (/^\d+$/.test(name) ? (readStat(Number(name)) ?? []) : []));
}

export function findProcess(pid: number): ProcessInfo | undefined {
  return HAS_PROC ? readStat(pid) : listWithPs().find((one) => one.pid === pid);
}

/** The name of the process's program, for messages. Empty if it has exited. */
export function programOf(pid: number): string {
  const name = HAS_PROC
    ? Buffer.from(readProcFile(pid, 'comm') ?? '', 'latin1')
    : spawnSync('/bin/ps', ['-o', 'comm=', '-p', String(pid)]).stdout;
  return String(name ?? '').trim();
}

/** Returns undefined if the process is gone or hidden. */
export function readProcFile(pid: number, name: string): string | undefined {
  try {
    return readFileSync(`/proc/${pid}/${name}`, 'latin1');
  } catch {
    return undefined;
  }
}

function readStat(pid: number): ProcessInfo | undefined {
  const stat = readProcFile(pid, 'stat');
  if (!stat) return undefined;
  // The second field is the name of the program, in parentheses. It may contain any character.
  const rest = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
  /** Numbered as in proc(5). */
  const field = (number: number): string => rest[number - 3];
  const state = stateOf(field(3));
  // A process whose first thread has exited looks like a zombie while its other threads run.
  const hasOtherThreads = Number(field(20)) > 1;
  return {
    pid,
    parent: Number(field(4)),
    group: Number(field(5)),
    session: Number(field(6)),
    state: state === 'exited' && hasOtherThreads ? 'running' : state,
    startTime: field(22),
    killedBy: Number(field(52)) & 0x7f,
  };
}

export function listWithPs(): ProcessInfo[] {
  const columns = ['pid', 'ppid', 'pgid', 'state', 'lstart'].flatMap((name) => ['-o', `${name}=`]);
  // The guard compares start times with those of `holdfast run`, so both need the same time zone and language.
  const env = { PATH: '/bin:/usr/bin', TZ: 'UTC' };
  const lines = execFileSync('ps', ['-A', ...columns], { encoding: 'latin1', env, maxBuffer: Infinity });
  return lines
    .trim()
    .split('\n')
    .map((line) => {
      const [pid, parent, group, state, ...startTime] = line.trim().split(/\s+/);
      return {
        pid: Number(pid),
        parent: Number(parent),
        group: Number(group),
        session: Number(group),
        state: stateOf(state[0]),
        startTime: startTime.join(' '),
        killedBy: 0,
      };
    });
}

function stateOf(letter: string): ProcessInfo['state'] {
  if (letter === 'Z' || letter === 'X') return 'exited';
  return letter === 'T' ? 'stopped' : 'running';
}

/** @param pid negative for a process group */
export function sendSignal(pid: number, signal: NodeJS.Signals): void {
  try {
    process.kill(pid, signal);
  } catch {
    // The process has exited, or belongs to another user. Callers check whether it still runs if they need
    // to.
  }
}
