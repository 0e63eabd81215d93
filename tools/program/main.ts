/**
 * `npm run pack:program` packs dist/ with this Node as the archive that docs/operating/deploy.md installs.
 * `npm run pack:wheel` writes the wheel of that archive instead.
 *
 *   node tools/program/main.ts [--wheel] [folder]     default: the repository's root
 */
import { mkdtempDisposableSync, mkdtempSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { parseArgs } from 'node:util';
import { ROOT } from '../../harness/servers/holdfast.ts';
import { packArchive } from './archive.ts';
import { packProgramWheel } from './wheel.ts';

const { values, positionals } = parseArgs({
  options: { wheel: { type: 'boolean' } },
  allowPositionals: true,
});
const out = resolve(positionals[0] ?? ROOT);

try {
  using work = mkdtempDisposableSync(join(tmpdir(), 'holdfast-program-'));
  const newFolder = (): string => mkdtempSync(join(work.path, 'step-'));
  const archive = await packArchive(newFolder(), values.wheel ? newFolder() : out);
  console.log(values.wheel ? await packProgramWheel(newFolder(), archive, out) : archive);
} catch (error) {
  console.error(`the ${values.wheel ? 'wheel' : 'archive'} was not written: ${(error as Error).message}`);
  process.exitCode = 1;
}
