/** Writes licenses/ of the archive. The dependencies keep their own files in node_modules/. */
import { copyFileSync, cpSync, existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { provideNodeLicense } from '../../harness/servers/programs/node.ts';

interface LockedPackage {
  readonly version: string;
  readonly license?: string;
}

const OVERVIEW = `Holdfast is under the Apache License 2.0, in ../LICENSE. It comes with these parts:

libexec/node
  Node.js ${process.version}, under the licences in node.txt. Only its search path for libraries was changed.
  Source: ${process.release.sourceUrl}

libexec/libatomic.so.1
  An unchanged runtime library of GCC, under GPL-3.0.txt with GCC-exception-3.1.txt.
  Copyright (C) Free Software Foundation, Inc. Source: https://gcc.gnu.org/releases.html

dist/
  Each bundle names the packages in it, with their licences, in the LICENSES.txt of its folder.

node_modules/
  Each package's folder has the licence files that its authors published.
`;

/** @param folder the archive's, with its dependencies installed */
export async function writeLicenses(folder: string): Promise<void> {
  const licenses = join(folder, 'licenses');
  cpSync(join(import.meta.dirname, 'licenses'), licenses, { recursive: true });
  copyFileSync(await provideNodeLicense(), join(licenses, 'node.txt'));
  writeFileSync(join(licenses, 'README.txt'), `${OVERVIEW}\n${dependenciesOf(folder).join('')}`);
}

function dependenciesOf(folder: string): string[] {
  const lockfile = readFileSync(join(folder, 'package-lock.json'), 'utf8');
  const { packages } = JSON.parse(lockfile) as { packages: Record<string, LockedPackage> };
  return Object.entries(packages)
    .filter(([path]) => path !== '' && existsSync(join(folder, path)))
    .map(([path, { version, license = 'see its folder' }]) => `  ${path} ${version}: ${license}\n`);
}
