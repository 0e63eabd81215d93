/**
 * `npm run pack:program` packs dist/ with this Node as the archive that docs/operating/deploy.md installs.
 *
 *   node tools/program/main.ts [folder]     default: the repository's root
 */
import { mkdtempDisposableSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { ROOT } from '../../harness/servers/holdfast.ts';
import { packArchive } from './archive.ts';

try {
  using work = mkdtempDisposableSync(join(tmpdir(), 'holdfast-program-'));
  console.log(await packArchive(work.path, resolve(process.argv[2] ?? ROOT)));
} catch (error) {
  console.error(`the archive was not written: ${(error as Error).message}`);
  process.exitCode = 1;
}
