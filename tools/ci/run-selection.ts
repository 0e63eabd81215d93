/** Runs the files that selection.ts has chosen for a change, until the time of `.ci/run` is over. */
import type { Durations } from './durations.ts';
import type { TestFile } from './file-name.ts';
import type { Outcome } from './run-stage.ts';
import { filesWithin, type Selection } from './selection.ts';

/** The whole of `.ci/run`, with its installations. */
export const CI_MINUTES = 45;

/** Planned files take up to this much longer than expected. */
const MARGIN = 1.15;

export interface Machine {
  /** The time until the run must end. */
  secondsLeft(): number;
  /** How many times longer than recorded the tests take here. */
  readonly slowdown: number;
  /** Installs the programs that the files need. */
  provide(files: readonly TestFile[]): Promise<void>;
  /** Runs files of one kind. Those that have not ended after `seconds` have no result. */
  run(files: readonly TestFile[], seconds?: number): Promise<Outcome>;
}

export async function runSelection(
  { required, wanted }: Selection,
  durations: Durations,
  machine: Machine,
): Promise<Outcome> {
  const outcomes: Outcome[] = [];
  await machine.provide(required);
  for (const files of Map.groupBy(required, ({ kind }) => kind).values())
    outcomes.push(await machine.run(files));

  const fitting = (files: readonly TestFile[]): TestFile[] =>
    filesWithin(machine.secondsLeft() / (machine.slowdown * MARGIN), files, durations);
  let waiting = wanted;
  // One kind runs at a time, and the plan is then made again, by the clock.
  for (let plan = fitting(waiting); plan.length > 0; plan = fitting(waiting)) {
    const ofKind = plan.filter(({ kind }) => kind === plan[0].kind);
    await machine.provide(ofKind);
    const files = fitting(ofKind);
    if (files.length > 0) outcomes.push(await machine.run(files, machine.secondsLeft()));
    waiting = waiting.filter((file) => !ofKind.includes(file));
  }

  const files = outcomes.flatMap((outcome) => outcome.files);
  return {
    failure: outcomes.find(({ failure }) => failure !== undefined)?.failure,
    files,
    leftOut: wanted.map(({ path }) => path).filter((path) => !files.some((file) => file.path === path)),
  };
}

/** Compares the times of the files that have run with their recorded ones. */
export function slowdownOf(outcomes: readonly Outcome[], durations: Durations): number {
  const files = outcomes.flatMap(({ files }) => files).filter(({ path }) => path in durations);
  const recorded = files.reduce((sum, { path }) => sum + durations[path], 0);
  return recorded === 0 ? 1 : files.reduce((sum, { ms }) => sum + ms / 1_000, 0) / recorded;
}
