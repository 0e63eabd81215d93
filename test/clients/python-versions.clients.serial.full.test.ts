/** The Python client's unit tests on the oldest and the newest Python that its package allows. */
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { isMissing, PYTHON_CLIENT, run } from './toolchains.ts';

const pythonOf = (end: string): string => process.env[`HOLDFAST_PYTHON_${end}`]!;

for (const end of ['OLDEST', 'NEWEST']) {
  test.skipIf(isMissing(`PYTHON_${end}`)).concurrent(`pytest on the ${end.toLowerCase()}`, async () => {
    await run(PYTHON_CLIENT, [pythonOf(end), '-m', 'pytest', '--quiet']);
  });
}

test.skipIf(isMissing('PYTHON_OLDEST'))('the package allows nothing older', async () => {
  const print = `import sys, websockets
print('requires-python = ">=%d.%d"' % sys.version_info[:2])
print('dependencies = ["websockets>=%s"]' % websockets.__version__.removesuffix('.0'))`;
  const oldest = await run(PYTHON_CLIENT, [pythonOf('OLDEST'), '-c', print]);
  expect(await readFile(join(PYTHON_CLIENT, 'pyproject.toml'), 'utf8')).toContain(oldest);
});
