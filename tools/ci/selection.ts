/** Chooses the files of the second level for a change, and those of them that fit into the remaining time. */
import { dirname } from 'node:path';
import { type Area, AREAS, REQUIRED_AREAS } from './areas.ts';
import { type Durations, secondsOfFiles } from './durations.ts';
import type { TestFile } from './file-name.ts';

export interface Selection {
  readonly required: readonly TestFile[];
  /** The most important come first. */
  readonly wanted: readonly TestFile[];
}

export function filesOfAreas(areas: readonly Area[], all: readonly TestFile[]): TestFile[] {
  const starts = areas.flatMap(([, tests]) => tests.map((start) => `test/${start}`));
  return all.filter(({ path, level }) => level === 'full' && starts.some((start) => path.startsWith(start)));
}

/** A file in test/ that is no test, such as a fixture, belongs to the nearest tests in or above its folder. */
function filesBeside(changed: string, all: readonly TestFile[]): TestFile[] {
  if (changed.endsWith('.test.ts')) return [];
  for (let folder = dirname(changed); folder.startsWith('test/'); folder = dirname(folder)) {
    const files = all.filter(({ path }) => path.startsWith(`${folder}/`));
    if (files.length > 0) return files.filter(({ level }) => level === 'full');
  }
  return [];
}

/**
 * For each commit, the test files that it has changed come first, and then those of its folders, shortest first.
 *
 * @param commits the changed paths of each commit, newest first
 */
export function selectFiles(
  commits: readonly (readonly string[])[],
  all: readonly TestFile[],
  durations: Durations,
): Selection {
  const filesOf = (areas: readonly Area[], paths: readonly string[]): TestFile[] =>
    filesOfAreas(
      areas.filter(([folders]) => folders.some((folder) => paths.some((path) => path.startsWith(folder)))),
      all,
    );
  const shortestFirst = (files: readonly TestFile[]): TestFile[] =>
    files.toSorted((a, b) => secondsOfFiles([a], durations) - secondsOfFiles([b], durations));
  const required = filesOf(REQUIRED_AREAS, commits.flat());
  const wanted = commits.flatMap((paths) => [
    ...shortestFirst(all.filter(({ path, level }) => level === 'full' && paths.includes(path))),
    ...shortestFirst([...filesOf(AREAS, paths), ...paths.flatMap((path) => filesBeside(path, all))]),
  ]);
  return { required, wanted: [...new Set(wanted).difference(new Set(required))] };
}

/** Takes the files in their order, and passes over each that is too long for what is left. */
export function filesWithin(seconds: number, files: readonly TestFile[], durations: Durations): TestFile[] {
  const taken: TestFile[] = [];
  for (const file of files) if (secondsOfFiles([...taken, file], durations) <= seconds) taken.push(file);
  return taken;
}
