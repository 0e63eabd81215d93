/** Asks vitest for its test files, so that vitest.config.ts remains the only definition of the groups. */
import { execFileSync } from 'node:child_process';
import { join, relative } from 'node:path';
import { ROOT } from '../../harness/servers/holdfast.ts';
import type { TestFile } from './stages.ts';

export const VITEST = join(ROOT, 'node_modules/vitest/vitest.mjs');

/** A file that is in two groups is listed twice. */
export function listTestFiles(): TestFile[] {
  const args = [VITEST, 'list', '--filesOnly', '--json'];
  const output = execFileSync(process.execPath, args, { cwd: ROOT, encoding: 'utf8' });
  const listed = JSON.parse(output) as { file: string; projectName: string }[];
  return listed.map(({ file, projectName }) => ({ path: relative(ROOT, file), group: projectName }));
}
