/**
 * Packs dist/ as the server's npm tarball, `holdfast-<version>.tgz`, which docs/guides/installing.md installs.
 *
 *   node tools/pack-server.js [folder]     default: the repository's root
 */
import { mkdtempDisposableSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { copyServerFiles, VERSION, writeTarball } from './server-files.js';

const tarball = resolve(process.argv[2] ?? join(import.meta.dirname, '..'), `holdfast-${VERSION}.tgz`);
using work = mkdtempDisposableSync(join(tmpdir(), 'holdfast-server-'));
copyServerFiles(join(work.path, 'package'));
await writeTarball(join(work.path, 'package'), tarball);
console.log(tarball);
