/** Chooses between the two engines of the load driver: prepared frames, and single clients. */
import { ClientsEngine } from './clients/engine.ts';
import type { EngineHooks } from './schedule/clock.ts';
import { FramesEngine } from './frames/engine.ts';
import type { LoadResult } from './results/result.ts';
import type { ClaimObserver } from './safety/checker.ts';
import { isForFrames, type LoadSettings } from './settings.ts';
import type { Second } from './results/timeline.ts';

/** Called at the end of each second, with the figures of this process. */
export type OnSecond = (second: Second, open: number, errors: number) => void;

export interface Engine {
  /** Connects, runs the setup, generates the load, and runs the teardown. */
  run(hooks: EngineHooks): Promise<LoadResult>;
  /** Ends the measured time now. `run` resolves once the outstanding responses have arrived. */
  stop(): void;
}

/** @param observer receives the claim events instead of a local checker */
export function newEngine(settings: LoadSettings, onSecond: OnSecond, observer?: ClaimObserver): Engine {
  return isForFrames(settings)
    ? new FramesEngine(settings, onSecond)
    : new ClientsEngine(settings, onSecond, observer);
}
