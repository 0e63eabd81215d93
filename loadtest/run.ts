/**
 * Runs the load in one or several processes. Children receive their settings in the environment, start at the
 * same instant, and send their observations to the parent, which merges them into one timeline, one safety
 * check and one result.
 *
 *   child  ready ─► · ─► second, claims … ─► result
 *   parent        go ─►    (stop) ─►
 */
import { fork, type ChildProcess } from 'node:child_process';
import { extname } from 'node:path';
import { fileURLToPath } from 'node:url';
import { newEngine } from './engine.ts';
import { namesOf } from './names.ts';
import { mergeResults, mergeSafety, type LoadResult } from './results/result.ts';
import { SafetyChecker } from './safety/checker.ts';
import { ClaimEventMerge, sharedClockOffset, type ClaimEvents } from './safety/stream.ts';
import { share, type LoadSettings } from './settings.ts';
import { mergeSideBySide, numberOf, type Second } from './results/timeline.ts';
import type { EngineHooks } from './schedule/clock.ts';

export const CHILD = 'HOLDFAST_LOAD_CHILD';

export type FromChild =
  | { readonly type: 'ready' }
  | { readonly type: 'second'; readonly second: Second; readonly open: number; readonly errors: number }
  | { readonly type: 'claims'; readonly claims: ClaimEvents }
  | { readonly type: 'failure'; readonly cause: string }
  | { readonly type: 'result'; readonly result: LoadResult };
export type ToChild = { readonly type: 'go'; readonly atShared: number } | { readonly type: 'stop' };

export interface RunHandlers extends EngineHooks {
  /** Called at the end of each second, with the figures of all processes. Returns whether to continue. */
  onSecond(second: Second, open: number, errors: number): boolean;
}

export interface Run {
  readonly result: Promise<LoadResult>;
  /** Ends the measured time now. `result` resolves once the outstanding responses have arrived. */
  stop(): void;
}

export function startRun(settings: LoadSettings, processes: number, handlers: RunHandlers): Run {
  return processes === 1 ? runHere(settings, handlers) : new Parent(settings, processes, handlers);
}

function runHere(settings: LoadSettings, handlers: RunHandlers): Run {
  const engine = newEngine(settings, (second, open, errors) => {
    if (!handlers.onSecond(second, open, errors)) engine.stop();
  });
  return { result: engine.run(handlers), stop: () => engine.stop() };
}

class Parent implements Run {
  readonly result: Promise<LoadResult>;
  private readonly handlers: RunHandlers;
  private readonly children: ChildProcess[];
  private readonly seconds = new Map<number, Extract<FromChild, { type: 'second' }>[]>();
  private readonly checker: SafetyChecker;
  private readonly claims: ClaimEventMerge;
  private ready = 0;

  constructor(settings: LoadSettings, processes: number, handlers: RunHandlers) {
    this.handlers = handlers;
    const names = namesOf(settings, settings.names);
    this.checker = new SafetyChecker((i) => names.nameOf(i));
    this.claims = new ClaimEventMerge(processes, this.checker);
    this.children = share(settings, processes).map((one) => forkChild(one));
    const results = this.children.map((child, i) => this.listen(child, i));
    this.result = Promise.all(results).then(
      (all) => {
        const merged = mergeResults(all);
        const safety = mergeSafety([merged.safety, this.checker.safety]);
        return { ...merged, safety };
      },
      async (error: unknown) => {
        // The other processes must release their locks.
        this.stop();
        await Promise.allSettled(results);
        throw error;
      },
    );
  }

  stop(): void {
    this.broadcast({ type: 'stop' });
  }

  private listen(child: ChildProcess, process: number): Promise<LoadResult> {
    return new Promise((resolve, reject) => {
      let result: LoadResult | undefined;
      child.on('message', (sent) => {
        const message = sent as FromChild;
        if (message.type === 'ready') void this.oneIsReady();
        else if (message.type === 'second') this.see(message);
        else if (message.type === 'claims') this.claims.add(process, message.claims);
        else if (message.type === 'failure') reject(new Error(message.cause));
        else result = message.result;
      });
      child.once('error', reject);
      child.once('close', (code) => {
        this.claims.end(process);
        if (result === undefined) reject(new Error(`a load process exited with ${code} and no result`));
        else resolve(result);
      });
    });
  }

  private async oneIsReady(): Promise<void> {
    if (++this.ready < this.children.length) return;
    this.broadcast({ type: 'go', atShared: (await this.handlers.ready()) + sharedClockOffset() });
  }

  /** Reports a second once every process has sent its part. */
  private see(message: Extract<FromChild, { type: 'second' }>): void {
    const number = numberOf(message.second);
    const parts = [...(this.seconds.get(number) ?? []), message];
    this.seconds.set(number, parts);
    if (parts.length < this.children.length) return;
    this.seconds.delete(number);
    const sum = (of: 'open' | 'errors'): number => parts.reduce((n, part) => n + part[of], 0);
    const second = mergeSideBySide(parts.map((part) => part.second));
    const goOn = this.handlers.onSecond(second, sum('open'), sum('errors'));
    if (!goOn) this.stop();
  }

  private broadcast(message: ToChild): void {
    // A process that has ended is reported by `listen`.
    for (const child of this.children) child.send(message, () => {});
  }
}

function forkChild(settings: LoadSettings): ChildProcess {
  const main = fileURLToPath(new URL(`./child${extname(import.meta.url)}`, import.meta.url));
  const env = { ...process.env, [CHILD]: JSON.stringify(settings) };
  return fork(main, [], { env, serialization: 'advanced' });
}
