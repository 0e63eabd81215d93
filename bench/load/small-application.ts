/**
 * A small application that runs beside an event or a flood, and shows what an ordinary user notices. It has
 * its own process, so that the benchmark's work does not delay it.
 */
import { type ChildProcess, fork } from 'node:child_process';
import { once } from 'node:events';
import { killAtExit } from '../../src/cli/dev/servers/children.ts';
import type { Stoppable } from '../../harness/servers/cluster.ts';
import type { ApplicationFigures, ApplicationSettings } from './small-application-main.ts';

export class SmallApplication implements Stoppable {
  private readonly child: ChildProcess;
  private readonly exited: Promise<unknown[]>;

  private constructor(settings: ApplicationSettings) {
    this.child = fork(new URL('./small-application-main.ts', import.meta.url), [JSON.stringify(settings)]);
    this.exited = once(this.child, 'exit');
    killAtExit(this.child);
  }

  /** Resolves once the application holds its locks, which takes one renewal period. */
  static async start(settings: ApplicationSettings): Promise<SmallApplication> {
    const application = new SmallApplication(settings);
    await application.nextMessage();
    return application;
  }

  /** The figures since the previous call, or the start. Waits for the calls that began in that time. */
  async take(): Promise<ApplicationFigures> {
    this.child.send('take');
    return (await this.nextMessage()) as ApplicationFigures;
  }

  async stop(): Promise<void> {
    this.child.kill('SIGKILL');
    await this.exited;
  }

  private async nextMessage(): Promise<unknown> {
    const failed = this.exited.then(([code, signal]) => {
      throw new Error(`the small application exited with ${String(code ?? signal)}`);
    });
    const [message] = await Promise.race([once(this.child, 'message'), failed]);
    return message;
  }
}

export function applicationText({ p50Ms, p99Ms, slowestMs, errors, lost }: ApplicationFigures): string {
  const times = [p50Ms, p99Ms, slowestMs].map((ms) => ms.toFixed(0)).join(' / ');
  return `P50 / P99 / slowest acquire ${times} ms, ${lost} locks lost, errors ${JSON.stringify(errors)}`;
}
