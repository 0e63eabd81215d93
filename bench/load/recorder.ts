/** The load driver's recorder, for loads that talk to something other than Holdfast. */
import { Recorder } from '../../loadtest/results/recorder.ts';
import type { Safety } from '../../loadtest/results/result.ts';

/** These loads don't check the safety of locks. */
export const UNCHECKED: Safety = { twoHolders: 0, fallingFences: 0, examples: [] };

/** Returns a running recorder with the one label 0. It measures the ops that are due from `from` until `to`. */
export function startRecorder(startAt: number, from: number, to: number, opsPerFrame: number): Recorder {
  const seconds = (to - from) / 1_000;
  const recorder = new Recorder({
    workload: '',
    protocol: 'binary',
    sockets: 0,
    labels: ['op'],
    seconds,
    opsPerFrame,
  });
  recorder.start(startAt, from, to);
  return recorder;
}
