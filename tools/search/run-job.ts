/** Runs one job of the search in a process group of its own, so that a stop also ends what it has started. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { ROOT } from '../../harness/servers/holdfast.ts';
import type { Job } from './kinds.ts';
import type { Outcome } from './schedule.ts';

/** Twice the longest job. One that takes longer hangs, which is a failure. */
const JOB_MINUTES_MAX = 45;
/** How long a stopped job may take to end its servers. */
const STOP_MS = 15_000;
const OUTPUT_CHARACTERS_MAX = 20_000;

/** The text to type into a shell. */
export function commandLineOf({ env = {}, command }: Job): string {
  return [...Object.entries(env).map(([name, value]) => `${name}=${value}`), command].join(' ');
}

/** `output` is the end of what the job has printed. */
export async function runJob(job: Job, stop: AbortSignal): Promise<{ outcome: Outcome; output: string }> {
  const child = spawn(commandLineOf(job), {
    cwd: ROOT,
    shell: true,
    detached: true,
    stdio: ['ignore', 'pipe', 'pipe'],
    // A program that can't be provided then fails the job, instead of skipping its tests.
    env: { ...process.env, CI: 'true' },
  });
  let output = '';
  const print = (text: string): void => void (output = (output + text).slice(-OUTPUT_CHARACTERS_MAX));
  for (const stream of [child.stdout, child.stderr]) stream.setEncoding('utf8').on('data', print);

  const signalGroup = (signal: NodeJS.Signals): void => {
    try {
      process.kill(-child.pid!, signal);
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'ESRCH') throw error;
    }
  };
  const timers = [setTimeout(hang, JOB_MINUTES_MAX * 60_000)];
  function end(): void {
    signalGroup('SIGTERM');
    timers.push(setTimeout(signalGroup, STOP_MS, 'SIGKILL'));
  }
  function hang(): void {
    print(`\nstopped, because it was still running after ${JOB_MINUTES_MAX} min\n`);
    end();
  }
  stop.addEventListener('abort', end);
  const [code] = (await once(child, 'close')) as [number | null];
  stop.removeEventListener('abort', end);
  timers.forEach(clearTimeout);
  if (stop.aborted) return { outcome: 'unfinished', output };
  return { outcome: code === 0 ? 'passed' : 'failed', output };
}
