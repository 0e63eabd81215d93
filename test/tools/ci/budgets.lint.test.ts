/** Each command fits its budget on two idle cores, by the recorded durations. */
import { expect, test } from 'vitest';
import { readDurations, secondsOfLevel, secondsOfStage } from '../../../tools/ci/durations.ts';
import { STAGES } from '../../../tools/ci/stages.ts';
import { listTestFiles } from '../../../tools/ci/test-files.ts';

const all = listTestFiles();
const durations = readDurations();
const npmTest = STAGES.find(({ script }) => script === 'test')!;

test.each([
  ['npm test', 2, secondsOfStage(npmTest, all, durations)],
  ['.ci/run', 20, secondsOfLevel('ci', all, durations)],
  ['npm run ci:full', 60, secondsOfLevel('full', all, durations)],
])('%s takes at most %d minutes', (_, minutes, seconds) => {
  expect(seconds / 60, 'npm run ci:full -- --list shows the times').toBeLessThanOrEqual(minutes);
});
