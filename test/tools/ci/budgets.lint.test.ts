/** Each command fits its budget on two idle Zen 2 cores, by the recorded durations. */
import { expect, test } from 'vitest';
import {
  readDurations,
  secondsOfFiles,
  secondsOfFirstLevel,
  secondsOfStage,
} from '../../../tools/ci/durations.ts';
import { REQUIRED_AREAS } from '../../../tools/ci/areas.ts';
import { CI_MINUTES } from '../../../tools/ci/run-selection.ts';
import { filesOfAreas } from '../../../tools/ci/selection.ts';
import { STAGES } from '../../../tools/ci/stages.ts';
import { listTestFiles } from '../../../tools/ci/test-files.ts';

const all = listTestFiles();
const durations = readDurations();
const npmTest = STAGES.find(({ script }) => script === 'test')!;

test.each([
  ['npm test', 3, secondsOfStage(npmTest, all, durations)],
  // The other third is for slower machines, and for the other files of a change.
  [
    'the first level with all required files',
    (CI_MINUTES * 2) / 3,
    secondsOfFirstLevel(all, durations) + secondsOfFiles(filesOfAreas(REQUIRED_AREAS, all), durations),
  ],
])('%s takes at most %d minutes', (_, minutes, seconds) => {
  expect(seconds / 60, 'npm run ci:full -- --list shows the times').toBeLessThanOrEqual(minutes);
});

test('every file of the first two levels has a duration, except quick unit tests', () => {
  const covered = all.filter(({ kind, level }) => kind !== 'unit' && kind !== 'lint' && level !== 'release');
  const missing = covered.map(({ path }) => path).filter((path) => durations[path] === undefined);
  expect(missing, 'record them with npm run ci:full -- STAGE --only TEXT --record').toEqual([]);
});
