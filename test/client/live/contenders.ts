/** Programs that contend for one lock, and what each believed when, on one clock. */
import { killAtExit } from '../../../src/cli/dev/servers/children.ts';
import { fork, type ChildProcess } from 'node:child_process';
import { fileURLToPath } from 'node:url';

export interface Belief {
  readonly from: number;
  /** The last moment at which it believed to hold the lock. */
  readonly until?: number;
  readonly fencingToken: number;
  readonly lost?: string;
  readonly by: string;
}

interface Times {
  readonly ttlMs: number;
  /** For how long it holds the lock each time. Longer than the TTL it can't do without renewals. */
  readonly holdMs: number;
  /** The same for the first time. Infinity: until it loses the lock. */
  readonly firstHoldMs?: number;
}

const PROGRAM = fileURLToPath(new URL('./holder.mjs', import.meta.url));

export class Contender {
  readonly name: string;
  private readonly child: ChildProcess;
  readonly beliefs: Belief[] = [];
  readonly failures: string[] = [];
  /** What it told last. Each program tells on its own, so two may seem to hold the lock for a moment. */
  isHolding = false;
  /** Of the last grant that it told. */
  fencingToken = 0;

  constructor(name: string, url: string, lock: string, { ttlMs, holdMs, firstHoldMs = holdMs }: Times) {
    this.name = name;
    this.child = fork(PROGRAM, [url, lock, ...[ttlMs, holdMs, firstHoldMs].map(String)], {
      stdio: 'inherit',
    });
    killAtExit(this.child);
    this.child.on('message', (told: Belief & { failed?: string }) => {
      if (told.failed !== undefined) return void this.failures.push(told.failed);
      this.fencingToken = told.fencingToken;
      this.isHolding = told.until === undefined;
      if (told.until !== undefined) this.beliefs.push({ ...told, by: name });
    });
  }

  get isRunning(): boolean {
    return this.child.exitCode === null && this.child.signalCode === null;
  }

  block(ms: number): void {
    this.child.send({ block: ms });
  }

  signal(name: NodeJS.Signals): void {
    this.child.kill(name);
  }

  async stop(): Promise<void> {
    if (!this.isRunning) return;
    const ended = new Promise((resolve) => this.child.once('exit', resolve));
    this.signal('SIGKILL');
    await ended;
  }
}

/** Moments at which two believed to hold the lock, as text; and tokens that did not rise. */
export function overlapsOf(contenders: readonly Contender[]): string[] {
  const beliefs = contenders.flatMap((one) => one.beliefs).toSorted((a, b) => a.from - b.from);
  return beliefs.slice(1).flatMap((next, i) => {
    const before = beliefs[i];
    const isFine = before.until! < next.from && before.fencingToken < next.fencingToken;
    return isFine ? [] : [`${JSON.stringify(before)} and ${JSON.stringify(next)}`];
  });
}
