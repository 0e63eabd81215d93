/** How a command ended, with the exit codes that shells use. */
import { constants } from 'node:os';

const NOT_EXECUTABLE = 126;
const NOT_FOUND = 127;
const SIGNALLED = 128;

export interface Ending {
  readonly exitCode: number;
  /** The number of the signal that killed the command. */
  readonly signal?: number;
  /** Why the command could not be started. */
  readonly problem?: string;
}

export function killedBy(signal: NodeJS.Signals | number): Ending {
  const number = typeof signal === 'number' ? signal : constants.signals[signal];
  return { exitCode: SIGNALLED + number, signal: number };
}

/** @param code such as `ENOENT` */
export function notStarted(code: string): Ending {
  if (code === 'ENOENT') return { exitCode: NOT_FOUND, problem: 'not found' };
  return { exitCode: NOT_EXECUTABLE, problem: `cannot be run: ${code}` };
}
