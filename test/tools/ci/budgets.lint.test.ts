/** Each command fits its budget on two idle Zen 2 cores, by the recorded durations. */
import { expect, test } from 'vitest';
import { readDurations, secondsOfLevel, secondsOfStage } from '../../../tools/ci/durations.ts';
import { STAGES } from '../../../tools/ci/stages.ts';
import { listTestFiles } from '../../../tools/ci/test-files.ts';

const all = listTestFiles();
const durations = readDurations();
const npmTest = STAGES.find(({ script }) => script === 'test')!;

test.each([
  ['npm test', 3, secondsOfStage(npmTest, all, durations)],
  ['.ci/run', 20, secondsOfLevel('ci', all, durations)],
  ['npm run ci:full', 120, secondsOfLevel('full', all, durations)],
])('%s takes at most %d minutes', (_, minutes, seconds) => {
  expect(seconds / 60, 'npm run ci:full -- --list shows the times').toBeLessThanOrEqual(minutes);
});

test('every file that a budget covers has a duration, except quick unit tests', () => {
  const covered = all.filter(({ kind, level }) => kind !== 'unit' && kind !== 'lint' && level !== 'release');
  const missing = covered.map(({ path }) => path).filter((path) => durations[path] === undefined);
  expect(missing, 'record them with npm run ci:full -- STAGE --only TEXT --record').toEqual([]);
});
