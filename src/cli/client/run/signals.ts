/**
 * How `holdfast run` handles signals in each phase:
 *
 *   waiting     a terminating signal cancels the wait for the lock
 *   starting    signals are queued, and then sent to the shell that waits to execute the command
 *   running     the command receives each signal exactly once
 */
import { constants } from 'node:os';
import { setImmediate as nextTurn, setTimeout as pause } from 'node:timers/promises';
import { type Ending, killedBy } from '../ending.ts';
import type { Inheritance } from './inheritance.ts';
import { findProcess, sendSignal } from './process-table.ts';
import { Witness } from './witness.ts';

const ENDING: readonly NodeJS.Signals[] = ['SIGINT', 'SIGTERM', 'SIGHUP', 'SIGQUIT', 'SIGALRM'];
const OTHERS: readonly NodeJS.Signals[] = [
  'SIGUSR1',
  'SIGUSR2',
  'SIGWINCH',
  'SIGABRT',
  'SIGVTALRM',
  'SIGURG',
];
/** `holdfast run` can raise these signals on itself without causing a core dump. */
const RAISABLE: readonly NodeJS.Signals[] = ['SIGINT', 'SIGTERM', 'SIGHUP'];
/**
 * After Ctrl-Z, a command may restore the terminal before it stops. If it still runs after this time, it is
 * taken to ignore the signal.
 */
const STOP_MS = 5_000;
const STOP_POLL_MS = 20;
/** A supervisor may signal `run` first, and then its children. A signal waits this long before it is forwarded. */
const SUPERVISOR_MS = 250;

export class Signals {
  private readonly waitController = new AbortController();
  private readonly witness: Witness;
  private readonly ignored: readonly number[];
  private readonly received = new Set<NodeJS.Signals>();
  /** Defined while the command is starting. */
  private kept: NodeJS.Signals[] | undefined;
  private command: number | undefined;
  /** Counts SIGTSTP and SIGCONT. Each of these signals overrides the earlier ones. */
  private jobChanges = 0;
  /** How this process must exit, if a signal arrived while no command was running. */
  withdrawal: Promise<Ending> | undefined;
  /** The first terminating signal, if one has arrived. Even exit code 0 may then mean that the command stopped early. */
  endingSignal: NodeJS.Signals | undefined;

  constructor({ descriptors, ignoredSignals }: Inheritance) {
    this.ignored = ignoredSignals;
    for (const signal of [...ENDING, ...OTHERS]) process.on(signal, this.receive);
    process.on('SIGCONT', this.continue);
    this.witness = new Witness([...ENDING, ...OTHERS, 'SIGTSTP'], descriptors);
  }

  /** Aborts when a signal cancels the wait for the lock. */
  get withdrawn(): AbortSignal {
    return this.waitController.signal;
  }

  /** Resolves when signals to the process group can be recognized. */
  ready(): Promise<void> {
    return this.witness.synchronize();
  }

  keepForCommand(): void {
    this.kept = [];
  }

  /**
   * Resolves when the signals that were sent so far have been received. A signal to the group may have come
   * before the command's process existed, so it must be queued, and not be taken for delivered.
   */
  async flush(): Promise<void> {
    await this.witness.synchronize();
    // The event loop handles signals after the other input of the same turn.
    await nextTurn();
  }

  /** @param command its pid; undefined when it has ended */
  passTo(command: number | undefined): void {
    this.command = command;
    process.off('SIGTSTP', this.onSuspend);
    if (command === undefined) return;
    process.on('SIGTSTP', this.onSuspend);
    for (const signal of this.kept ?? []) sendSignal(command, signal);
    this.kept = undefined;
  }

  /**
   * Keeps the signal in the ending only if this process must die of that signal, too. A shell stops a script
   * after Ctrl-C only if its child dies of SIGINT, and service managers expect the signal that they sent.
   */
  endingAfter({ exitCode, signal }: Ending): Ending {
    const name = RAISABLE.find((one) => constants.signals[one] === signal);
    return name !== undefined && (name === 'SIGINT' || this.received.has(name))
      ? killedBy(name)
      : { exitCode };
  }

  stop(): Promise<void> {
    return this.witness.stop();
  }

  /** Ends this process by the signal, if the ending has one. */
  raise({ signal }: Ending): void {
    if (signal === undefined) return;
    for (const name of RAISABLE) process.removeAllListeners(name);
    process.kill(process.pid, signal);
  }

  private readonly receive = (signal: NodeJS.Signals): void => {
    this.received.add(signal);
    const wasForGroup = this.witness.hasReceived(signal, this.command === undefined ? 0 : SUPERVISOR_MS);
    const isEnding = ENDING.includes(signal) && !this.ignored.includes(constants.signals[signal]);
    if (isEnding) this.endingSignal ??= signal;
    if (this.command !== undefined) void wasForGroup.then((was) => this.forward(signal, was));
    else if (this.kept !== undefined) this.kept.push(signal);
    else if (isEnding) {
      const ending = killedBy(signal);
      this.withdrawal ??= wasForGroup.then((was) =>
        was ? this.endingAfter(ending) : { exitCode: ending.exitCode },
      );
      this.waitController.abort();
    }
  };

  private forward(signal: NodeJS.Signals, wasForGroup: boolean): void {
    const command = this.command;
    if (command === undefined) return;
    if (!wasForGroup) sendSignal(command, signal);
    // A command that has made a group of its own, as timeout(1) does, has missed the signal.
    else if (findProcess(command)?.group === command) sendSignal(-command, signal);
  }

  /**
   * Handles Ctrl-Z. This process stops only after the command has, because until then the lock must be
   * renewed.
   */
  private async suspend(): Promise<void> {
    const change = ++this.jobChanges;
    this.forward('SIGTSTP', await this.witness.hasReceived('SIGTSTP'));
    for (
      const giveUpAt = performance.now() + STOP_MS;
      performance.now() < giveUpAt;
      await pause(STOP_POLL_MS)
    ) {
      if (this.command === undefined || change !== this.jobChanges) return;
      if (findProcess(this.command)?.state !== 'stopped') continue;
      process.off('SIGTSTP', this.onSuspend);
      process.kill(process.pid, 'SIGTSTP');
      process.on('SIGTSTP', this.onSuspend);
      return;
    }
  }

  private readonly onSuspend = (): void => void this.suspend();

  private readonly continue = (): void => {
    this.jobChanges++;
    this.witness.resume();
    const command = this.command === undefined ? undefined : findProcess(this.command);
    if (command?.state === 'stopped') this.forward('SIGCONT', command.group === command.pid);
  };
}
