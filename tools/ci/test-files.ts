import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { ROOT } from '../../harness/servers/holdfast.ts';
import { parseTestFile, type TestFile } from './file-name.ts';

export const VITEST = join(ROOT, 'node_modules/vitest/vitest.mjs');

/** The paths start at the root of the repository. */
export function listTestFiles(): TestFile[] {
  return readdirSync(join(ROOT, 'test'), { recursive: true, encoding: 'utf8' })
    .filter((path) => path.endsWith('.test.ts'))
    .sort()
    .map((path) => parseTestFile(join('test', path)));
}
