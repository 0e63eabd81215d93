/** Tests the search for Kafka, with fake versions of java, mvn and apt-get in PATH. */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it, vi } from 'vitest';
import { provideProgram } from '../../../src/cli/dev/programs/table.ts';
import { folder, script, useFakePrograms } from './fake-programs.ts';

useFakePrograms('HOLDFAST_KAFKA_SERVER');

it.each(['java', 'mvn'])('names a missing %s and installs nothing, even with CI=true', async (missing) => {
  vi.stubEnv('CI', 'true');
  for (const tool of ['java', 'mvn']) script(tool, tool === missing ? 'exit 1' : 'exit 0');
  script('apt-get', `echo "$@" > ${join(folder, 'called')}`);
  await expect(provideProgram('kafka', () => {})).rejects.toThrow(`${missing} is not in PATH`);
  expect(existsSync(join(folder, 'called'))).toBe(false);
});
