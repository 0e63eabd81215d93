/**
 * How long each test file and each check took, in durations.json. The longest files start first, `.ci/run` plans
 * with the times, and `npm run lint` checks its budget.
 */
import { readFileSync, writeFileSync } from 'node:fs';
import { type Kind, type TestFile, workersOf } from './file-name.ts';
import { CHANGED_MUTATIONS_MINUTES, filesOfStage, type Stage, stageOf, STAGES } from './stages.ts';
import type { StageResult } from './summary.ts';

/** Seconds, by the path of a file or the name of a check. A file's time is that in its own stage. */
export type Durations = Readonly<Record<string, number>>;

const FILE = new URL('durations.json', import.meta.url);

/** Most unit files take no longer than this, so only those that do have an entry. */
const QUICK_SECONDS = 0.5;

export const readDurations = (): Durations => JSON.parse(readFileSync(FILE, 'utf8')) as Durations;

export function writeDurations(durations: Durations): void {
  writeFileSync(FILE, `${JSON.stringify(durations, null, 2)}\n`);
}

/** Returns the durations with the times of everything that passed in a run, and without files that are gone. */
export function withResults(
  old: Durations,
  results: readonly StageResult[],
  all: readonly TestFile[],
): Durations {
  const measured = new Map<string, number>();
  const record = (key: string, ms: number): unknown => measured.set(key, Math.round(ms / 100) / 10);
  for (const { name, ms, failure, files } of results) {
    if (failure === undefined) record(name, ms);
    const own = new Set(all.filter((file) => stageOf(file)?.name === name).map(({ path }) => path));
    for (const file of files)
      if (own.has(file.path) && file.failed === 0 && file.passed > 0) record(file.path, file.ms);
  }
  const secondsOf = (key: string): number | undefined => measured.get(key) ?? old[key];
  const checks = STAGES.filter(({ isCheck }) => isCheck).map(({ name }) => name);
  const files = all.filter(({ path, kind }) => kind !== 'unit' || (secondsOf(path) ?? 0) > QUICK_SECONDS);
  const keys = ['install', ...checks, ...files.map(({ path }) => path)];
  return Object.fromEntries(
    keys.flatMap((key) => (secondsOf(key) === undefined ? [] : [[key, secondsOf(key)!]])),
  );
}

export function secondsOfStage(stage: Stage, all: readonly TestFile[], durations: Durations): number {
  return stage.isCheck ? (durations[stage.name] ?? 0) : secondsOfFiles(filesOfStage(stage, all), durations);
}

/** One kind runs after the other. Its workers share its files, but can't share the longest one. */
export function secondsOfFiles(files: readonly TestFile[], durations: Durations): number {
  const secondsOfKind = ([kind, files]: [Kind, TestFile[]]): number => {
    const times = files.map(({ path }) => durations[path] ?? QUICK_SECONDS);
    return Math.max(sum(times) / workersOf(kind), ...times);
  };
  return sum([...Map.groupBy(files, ({ kind }) => kind)].map(secondsOfKind));
}

/** This includes the most that the mutations of a change may take. */
export function secondsOfFirstLevel(all: readonly TestFile[], durations: Durations): number {
  const stages = STAGES.filter(({ level }) => level === 'ci');
  const times = stages.map((stage) => secondsOfStage(stage, all, durations));
  return (durations['install'] ?? 0) + sum(times) + 60 * CHANGED_MUTATIONS_MINUTES;
}

const sum = (numbers: readonly number[]): number => numbers.reduce((a, b) => a + b, 0);
