/**
 * `holdfast run`: runs a command while a lock is held.
 *
 *   waiting ─ acquired ─► running ─ the command ends ─► its leftovers are ended ─► released, or kept
 *      │                     └─ the lock can't be renewed ─► SIGTERM ─► SIGKILL ─► exit 76
 *      └─ not acquired: exit 75; a signal: exit 128+n; with --once, another caller has succeeded: exit 0
 *
 * The command and its descendants are gone before the lock expires. Leftovers may be the end of the work, as in
 * `dump > >(compress)`. So with --once or --keep they get the grace period first, and ending them is a failure.
 */
import { closeSync } from 'node:fs';
import { basename } from 'node:path';
import { setImmediate as nextTurn, setTimeout as pause } from 'node:timers/promises';
import { aborted } from 'node:util';
import { type Holdfast, type Lock, LockLostError } from '../../../client/index.ts';
import { releaseQuietly } from '../../../client/locks/disposal.ts';
import { recordSuccess } from '../../../client/once.ts';
import { ownerInNode } from '../../../client/process-owner.ts';
import { Command } from './command.ts';
import type { Selection } from './descendants.ts';
import { type Ending, killedBy } from '../ending.ts';
import { Guarding } from './guarding.ts';
import { type Inheritance, readInheritance } from './inheritance.ts';
import { Notices } from './notices.ts';
import { findProcess, type ProcessInfo, programOf } from './process-table.ts';
import { explained, inheritedOwner, openClient, type ServiceFlags } from '../service.ts';
import { Signals } from './signals.ts';
import { printable, quoted, showDuration } from '../text.ts';
import { awaitTurn, type Say, type TurnFlags } from './turn.ts';

export interface RunFlags extends ServiceFlags, TurnFlags {
  /** In milliseconds. */
  readonly grace: number;
  readonly conflictExitCode: number;
  readonly lostExitCode: number;
}

/** A lock that can't be released in this time is left to expire. */
const RELEASE_MS = 5_000;
/**
 * The release timeout for a lock that could not be renewed. The service is probably down, and the lock
 * expires soon.
 */
const RELEASE_AFTER_LOSS_MS = 100;
/** Each check reads all processes of the machine, and the grace period may last for minutes. */
const LEFTOVERS_POLL_MS = 100;
const LEFTOVERS_NAMED_MAX = 3;

interface Job {
  readonly inheritance: Inheritance;
  readonly command: Command;
  readonly signals: Signals;
  /** The session of this process. */
  readonly session: number | undefined;
  /** The lock's owner. Nested `holdfast` commands share it, so that their waits count as those of the holder. */
  readonly owner: string;
}

interface Outcome {
  /** Absent if the lock was lost before the command started. */
  readonly ending?: Ending;
  /** The signal to stop that the work got, and who got it. Only with --once or --keep. */
  readonly stop?: { readonly signal: NodeJS.Signals; readonly target: string } | undefined;
  /** The pids of processes that can't be killed. */
  readonly survivors: number[];
}

/** Exits the process, unless it throws. */
export async function run(name: string, words: readonly string[], flags: RunFlags): Promise<never> {
  const inheritance = readInheritance(words);
  const session = findProcess(process.pid)?.session;
  const owner = flags.owner ?? inheritedOwner() ?? ownerInNode(basename(words[0]));
  const notices = new Notices(flags.json);
  const { say } = notices;
  const client = openClient(flags, say);
  const command = new Command(inheritance);
  const signals = new Signals(inheritance);
  let ending: Ending = { exitCode: 0 };
  let lock: Lock | undefined;
  try {
    lock = await awaitTurn(client, name, { ...flags, owner }, signals.withdrawn, say);
    await Promise.all([signals.ready(), command.ready]);
    // The signal may have arrived together with the grant.
    signals.withdrawn.throwIfAborted();
    const job = { inheritance, command, signals, session, owner };
    if (lock) ending = await new Holding(lock, job, flags, say).run();
    else await leaveQueue(client);
    // A Ctrl-C between the end of the command and now was meant for the caller's script.
    const late = await signals.withdrawal;
    if (late?.signal !== undefined) ending = late;
  } catch (error) {
    if (signals.withdrawal === undefined) {
      await signals.stop();
      await notices.written;
      throw explained(error, flags.conflictExitCode);
    }
    // Closing would take a firing's lock for work that is still running.
    if (lock) void releaseQuietly(lock);
    await leaveQueue(client);
    ending = await signals.withdrawal;
  }
  await signals.stop();
  await notices.written;
  signals.raise(ending);
  // At exit, Node would reset the terminal and the pipes to the modes that they had at startup. That would
  // undo what the command, or a pager later in the pipeline, has set.
  for (const fd of [0, 1, 2]) closeSync(fd);
  process.exit(ending.exitCode);
}

/** Closing the client withdraws its wait, which could otherwise be granted after the exit. */
async function leaveQueue(client: Holdfast): Promise<void> {
  await Promise.race([client.close({ graceMs: 0 }), pause(RELEASE_MS)]);
}

class Holding {
  private readonly lock: Lock;
  private readonly job: Job;
  private readonly flags: RunFlags;
  private readonly say: Say;
  private readonly graceMs: number;
  private readonly guarding: Guarding;

  constructor(lock: Lock, job: Job, flags: RunFlags, say: Say) {
    this.lock = lock;
    this.job = job;
    this.flags = flags;
    this.say = say;
    this.graceMs = Math.min(flags.grace, flags.ttl / 3);
    const { descriptors } = job.inheritance;
    this.guarding = new Guarding(lock, { ttlMs: flags.ttl, graceMs: this.graceMs, descriptors });
  }

  private get isLost(): boolean {
    return this.lock.signal.aborted || this.guarding.isOver;
  }

  /** Resolves once the command and its descendants have ended, and the lock is released or kept. */
  async run(): Promise<Ending> {
    const { signals, inheritance } = this.job;
    const { lostExitCode } = this.flags;
    const { ending, stop, survivors } = await this.runCommand();
    const isLost = this.isLost;
    await this.guarding.stop();
    if (ending?.problem) this.say(`${printable(String(inheritance.words[0]))} ${ending.problem}`);
    const unkillable = survivors.length > 0 && `these processes could not be killed: ${survivors.join(' ')}`;
    if (isLost || ending === undefined) {
      this.say(`${this.loss()}; ${unkillable || `the command was ${ending ? 'ended' : 'not started'}`}`);
      await Promise.race([releaseQuietly(this.lock), pause(RELEASE_AFTER_LOSS_MS)]);
      return { exitCode: lostExitCode };
    }
    if (unkillable) this.say(unkillable);
    if (ending.exitCode === 0 && stop) {
      const sequel =
        this.flags.once === undefined ? 'the lock is not kept' : 'the firing has failed and can run again';
      this.say(`${stop.target} got ${stop.signal}, so ${sequel}`);
      return { exitCode: (await this.release()) ? killedBy(stop.signal).exitCode : lostExitCode };
    }
    const wasHeld = await (ending.exitCode === 0 ? this.finishSuccess() : this.release());
    return wasHeld ? signals.endingAfter(ending) : { exitCode: lostExitCode };
  }

  /** Returns false if the lock turns out to have been lost. */
  private finishSuccess(): Promise<boolean> {
    const { keep, once } = this.flags;
    if (once !== undefined) return this.recordSuccess();
    if (keep === undefined) return this.release();
    return this.finish(() => this.lock.renew({ ttlMs: keep }), `kept for ${showDuration(keep)}`);
  }

  /** In an outage the record is tried for a whole TTL, which a signal cuts short. */
  private async recordSuccess(): Promise<boolean> {
    const problem = await Promise.race([
      recordSuccess(this.lock).catch((error: Error) => error),
      aborted(this.job.signals.withdrawn, this).then(() =>
        pause(
          RELEASE_MS,
          new Error('the command has succeeded, but may run again, because that was not recorded'),
        ),
      ),
    ]);
    if (problem) this.say(printable(problem.message));
    return !(problem instanceof LockLostError);
  }

  private release(): Promise<boolean> {
    return this.finish(() => this.lock.release(), 'released');
  }

  private loss(): string {
    const { name, signal } = this.lock;
    if (signal.reason instanceof Error) return printable(signal.reason.message);
    return `the lock ${quoted(name)} could not be renewed`;
  }

  private async runCommand(): Promise<Outcome> {
    if (this.isLost) return { survivors: [] };
    const { command, signals, owner } = this.job;
    const { name, fencingToken, signal } = this.lock;
    const variables = {
      HOLDFAST_LOCK: name,
      HOLDFAST_FENCING_TOKEN: String(fencingToken),
      HOLDFAST_RUN_OWNER: owner,
    };
    signals.keepForCommand();
    const { pid, ended } = await command.start(variables, (lineage) => this.guarding.follow(lineage));
    if (pid === undefined) return { ending: await ended, survivors: [] };
    await signals.flush();
    signals.passTo(pid);
    const kill = (): void => this.guarding.descendants.kill();
    signal.addEventListener('abort', kill);
    if (signal.aborted) kill();
    // The command must not run earlier, or it could get a signal both from its group and from the queue.
    command.proceed();
    const ending = await ended;
    signals.passTo(undefined);
    // A daemon has started a session of its own in order to outlive the command.
    const isLeftover: Selection = ({ session }) => session === this.job.session || session === pid;
    const isRemembered = (this.flags.once ?? this.flags.keep) !== undefined;
    const stop = isRemembered ? await this.awaitLeftovers(isLeftover) : undefined;
    // Work that will count as finished must get no signal, whatever another look at the processes would find.
    const isFinished = isRemembered && !stop && !this.isLost;
    return { ending, stop, survivors: isFinished ? [] : await this.endLeftovers(isLeftover) };
  }

  /** Lets what the command has left running end by itself. Returns undefined if the work was not cut short. */
  private async awaitLeftovers(isLeftover: Selection): Promise<Outcome['stop']> {
    const { descendants } = this.guarding;
    const { signals } = this.job;
    const endAt = performance.now() + this.flags.grace;
    const isTimeUp = (): boolean =>
      this.isLost || signals.endingSignal !== undefined || performance.now() >= endAt;
    let running = descendants.list(isLeftover);
    while (running.length > 0 && !isTimeUp()) {
      await pause(LEFTOVERS_POLL_MS);
      running = descendants.list(isLeftover);
    }
    // A signal to the whole group may be handled just after the exit that it has caused.
    await nextTurn();
    if (signals.endingSignal) return { signal: signals.endingSignal, target: 'the command' };
    if (running.length === 0 || this.isLost) return undefined;
    this.say(
      `still running ${showDuration(this.flags.grace)} after the command has ended: ${namesOf(running)}; ` +
        'end it in the command, start it with setsid, or raise --grace',
    );
    return { signal: 'SIGTERM', target: 'what the command left running' };
  }

  /** Ends what the command has left running. Returns the pids of processes that can't be killed. */
  private async endLeftovers(isLeftover: Selection): Promise<number[]> {
    const { descendants } = this.guarding;
    let survivors: number[] = [];
    if (!this.isLost) {
      if (!descendants.terminate(isLeftover)) return [];
      this.say('the command has ended; ending the processes that it left running');
      const killAt = performance.now() + this.graceMs;
      await descendants.wait(() => performance.now() >= killAt, isLeftover);
      survivors = await descendants.killAndWait(isLeftover);
    }
    if (!this.isLost) return survivors;
    await descendants.wait(() => this.lock.signal.aborted || this.guarding.isGraceOver);
    return descendants.killAndWait();
  }

  /** Releases or extends the lock. Returns false if the lock turns out to have been lost. */
  private async finish(call: () => Promise<void>, what: string): Promise<boolean> {
    const leftMs = this.lock.remainingMs();
    const waitMs = Math.min(RELEASE_MS, leftMs);
    try {
      if (await Promise.race([call(), pause(waitMs, true)])) {
        this.say(
          `the lock could not be ${what} (no response): it expires in ${showDuration(leftMs - waitMs)}`,
        );
      }
      return true;
    } catch (error) {
      this.say(`the lock could not be ${what} (${printable((error as Error).message)})`);
      return !(error instanceof LockLostError);
    }
  }
}

function namesOf(processes: readonly ProcessInfo[]): string {
  const names = processes
    .slice(0, LEFTOVERS_NAMED_MAX)
    .map(({ pid }) => `${quoted(programOf(pid))} (pid ${pid})`);
  const more = processes.length - names.length;
  return names.join(', ') + (more > 0 ? `, and ${more} more` : '');
}
