/** Makes a copy of the running Node that needs only what a minimal Linux has. */
import { chmodSync, copyFileSync, mkdirSync } from 'node:fs';
import { basename, join } from 'node:path';
import { provideTool } from '../../harness/servers/programs/table.ts';
import { run } from '../release/run.ts';

/** glibc and the C++ runtime. Debian's package manager needs both, and a wheel may assume them (PEP 599). */
const ON_EVERY_SYSTEM = /^(ld-linux-[\w-]+|lib(c|dl|m|pthread|rt|gcc_s|stdc\+\+))\.so\.\d$/;
const LIBATOMIC = 'libatomic.so.1';

export async function copyNode(folder: string): Promise<void> {
  const patchelf = (await provideTool('patchelf')).path;
  mkdirSync(folder);
  const needed = (await run(folder, patchelf, '--print-needed', process.execPath)).split('\n');
  const others = needed.filter((name) => !ON_EVERY_SYSTEM.test(name) && name !== LIBATOMIC);
  if (others.length > 0) {
    const cause = `${process.execPath} needs ${others.join(', ')}, which other machines may lack`;
    throw new Error(`${cause}. Run this with a Node for glibc from nodejs.org`);
  }
  copyFileSync(process.execPath, join(folder, 'node'));
  chmodSync(join(folder, 'node'), 0o755);
  if (!needed.includes(LIBATOMIC)) return;
  copyFileSync(loadedLibrary(LIBATOMIC), join(folder, LIBATOMIC));
  // LD_LIBRARY_PATH would reach other programs, and miss the children that get an empty environment.
  await run(folder, patchelf, '--set-rpath', '$ORIGIN', 'node');
}

function loadedLibrary(name: string): string {
  const { sharedObjects } = process.report.getReport() as { sharedObjects: string[] };
  return sharedObjects.find((path) => basename(path) === name)!;
}
