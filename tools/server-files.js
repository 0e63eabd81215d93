/** What the server's npm tarball and the program's archive have in common. */
import { chmodSync, cpSync, mkdirSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { create } from 'tar';

const root = fileURLToPath(new URL('..', import.meta.url));
const manifest = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'));

/** @type {string} */
export const VERSION = manifest.version;

/**
 * Copies the package with its lockfile, which npm never packs, so that `npm ci` installs the dependencies that were
 * tested.
 *
 * @param {string} folder
 */
export function copyServerFiles(folder) {
  for (const path of [...manifest.files, 'CHANGELOG.md', 'LICENSE', 'README.md', 'package-lock.json'])
    cpSync(join(root, path), join(folder, path), { recursive: true });
  // The other scripts need the sources. `prepare` runs for `npm ci` in the unpacked server, and not in a dependency.
  const { start, up } = manifest.scripts;
  const text = JSON.stringify({ ...manifest, scripts: { start, up } }, undefined, 2);
  writeFileSync(join(folder, 'package.json'), `${text}\n`);
}

/**
 * @param {string} folder becomes the tarball's only top-level entry
 * @param {string} file
 */
export async function writeTarball(folder, file) {
  // Root unpacks the files with these modes and another user runs them, so the packer's umask must not count.
  for (const path of ['.', ...readdirSync(folder, { recursive: true, encoding: 'utf8' })])
    chmodSync(join(folder, path), statSync(join(folder, path)).mode & 0o100 ? 0o755 : 0o644);
  mkdirSync(dirname(file), { recursive: true });
  await create({ cwd: dirname(folder), file, gzip: true, portable: true }, [basename(folder)]);
}
