/**
 * The archive is the server's npm package after `npm ci`, with everything in the same place, plus:
 *
 *   bin/holdfast     a link to dist/cli/main.js, which here starts libexec/node
 *   libexec/         Node, which is not in bin/ so that it hides no other Node on a PATH
 *   licenses/
 */
import { existsSync, globSync, mkdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { run } from '../release/run.ts';
import { copyServerFiles, VERSION, writeTarball } from '../server-files.js';
import { withOwnNode } from './launcher.ts';
import { writeLicenses } from './licenses.ts';
import { copyNode } from './node.ts';

/** The archive's only top-level entry. */
export const PROGRAM_FOLDER = `holdfast-${VERSION}-${process.platform}-${process.arch}`;
export const ARCHIVE = `${PROGRAM_FOLDER}.tar.gz`;

/** What this Node never loads. */
const UNUSED = [
  '**/node_modules/.bin',
  '**/*.d.{ts,cts,mts}',
  'node_modules/**/*.map',
  'node_modules/**/*musl.node',
  `node_modules/**/node.abi!(${process.versions.modules}).*.node`,
];

/** Returns the path of the archive. @param work an empty folder */
export async function packArchive(work: string, out: string): Promise<string> {
  if (process.platform !== 'linux')
    throw new Error(`the archive is only for Linux. On ${process.platform}, use npm run pack:server`);
  const folder = join(work, PROGRAM_FOLDER);
  copyServerFiles(folder);
  await copyNode(join(folder, 'libexec'));
  await installDependencies(folder);
  await writeLicenses(folder);

  const main = join(folder, 'dist/cli/main.js');
  writeFileSync(main, withOwnNode(readFileSync(main, 'utf8'), '../../libexec/node'));
  mkdirSync(join(folder, 'bin'));
  symlinkSync('../dist/cli/main.js', join(folder, 'bin/holdfast'));

  requireUws(folder);
  await writeTarball(folder, join(out, ARCHIVE));
  return join(out, ARCHIVE);
}

async function installDependencies(folder: string): Promise<void> {
  const flags = ['--omit=dev', '--include=optional', '--ignore-scripts', '--prefer-offline', '--no-audit'];
  await run(folder, 'npm', 'ci', ...flags);
  for (const path of globSync(UNUSED, { cwd: folder })) rmSync(join(folder, path), { recursive: true });
}

/**
 * npm skips an optional package that it can't download, and the server would then use the slower front end. The
 * binary is not loaded here, because it needs a newer glibc than the rest of the archive, and than the packer.
 */
export function requireUws(folder: string): void {
  const build = `@uwsjs/${process.platform}-${process.arch}-${Number.parseInt(process.versions.node)}`;
  for (const file of ['@uwsjs/core/uws.js', `${build}/uws.node`])
    if (!existsSync(join(folder, 'node_modules', file)))
      throw new Error(`npm has not installed ${file} of uWebSockets.js. Check its access to the registry`);
}
