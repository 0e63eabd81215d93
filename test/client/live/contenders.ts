/** Programs that contend for one lock, and report on a shared clock when they believed they held it. */
import { killAtExit } from '../../../src/cli/dev/servers/children.ts';
import { fork, type ChildProcess } from 'node:child_process';
import { fileURLToPath } from 'node:url';

export interface Belief {
  readonly from: number;
  /** The last moment at which the program believed that it held the lock. */
  readonly until?: number;
  readonly fencingToken: number;
  readonly lost?: string;
  readonly by: string;
}

interface Times {
  readonly ttlMs: number;
  /** How long the program holds the lock each time. A time above the TTL requires renewals. */
  readonly holdMs: number;
  /** How long the program holds its first grant. With Infinity, until it loses the lock. */
  readonly firstHoldMs?: number;
}

const PROGRAM = fileURLToPath(new URL('./holder.mjs', import.meta.url));

export class Contender {
  readonly name: string;
  private readonly child: ChildProcess;
  readonly beliefs: Belief[] = [];
  readonly failures: string[] = [];
  /**
   * The program's last report. Reports arrive independently, so two programs may briefly seem to hold
   * the lock.
   */
  isHolding = false;
  /** From the last grant that the program reported. */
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

/** Describes each overlap of two holders, and each fencing token that did not increase. */
export function overlapsOf(contenders: readonly Contender[]): string[] {
  const beliefs = contenders.flatMap((one) => one.beliefs).toSorted((a, b) => a.from - b.from);
  return beliefs.slice(1).flatMap((next, i) => {
    const before = beliefs[i];
    const isFine = before.until! < next.from && before.fencingToken < next.fencingToken;
    return isFine ? [] : [`${JSON.stringify(before)} and ${JSON.stringify(next)}`];
  });
}
