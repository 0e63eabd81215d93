/**
 * Packs dist/ as the server's tarball, `holdfast-<version>.tgz`, which docs/operating/deploy.md installs.
 *
 *   node tools/pack-server.js [folder]     default: the repository's root
 *
 * It adds the lockfile, which npm never packs, so that `npm ci` installs the dependencies that were tested.
 */
import { cpSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import { create } from 'tar';

const root = fileURLToPath(new URL('..', import.meta.url));
const manifest = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'));
// The other scripts need the sources. `prepare` runs for `npm ci` in the unpacked server, and not in a dependency.
const { start, up } = manifest.scripts;
manifest.scripts = { start, up };

const destination = resolve(process.argv[2] ?? root);
const tarball = join(destination, `holdfast-${manifest.version}.tgz`);
const folder = mkdtempSync(join(tmpdir(), 'holdfast-server-'));
try {
  for (const path of [...manifest.files, 'CHANGELOG.md', 'LICENSE', 'README.md', 'package-lock.json'])
    cpSync(join(root, path), join(folder, 'package', path), { recursive: true });
  writeFileSync(join(folder, 'package', 'package.json'), `${JSON.stringify(manifest, undefined, 2)}\n`);
  mkdirSync(destination, { recursive: true });
  await create(
    {
      cwd: folder,
      file: tarball,
      gzip: true,
      portable: true,
      // Root unpacks the files with these modes and another user runs them, so the packer's umask must not count.
      onWriteEntry({ stat }) {
        if (stat !== undefined) stat.mode = (stat.mode & ~0o777) | (stat.mode & 0o100 ? 0o755 : 0o644);
      },
    },
    ['package'],
  );
  console.log(tarball);
} finally {
  rmSync(folder, { recursive: true, force: true });
}
