/**
 * Repacks the archive as a wheel. pip installs its files in PREFIX/libexec/holdfast, and a shell script as
 * PREFIX/bin/holdfast. A Python entry point would not do: Python ignores SIGPIPE and may set LC_CTYPE before any
 * script runs, and the command of `holdfast run` would inherit both.
 */
import { copyFileSync, cpSync, globSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { machine } from 'node:os';
import { join } from 'node:path';
import { ROOT } from '../../harness/servers/holdfast.ts';
import { provideVirtualEnvironment } from '../../harness/servers/programs/languages.ts';
import { run } from '../release/run.ts';
import { VERSION } from '../server-files.js';
import { withOwnNode } from './launcher.ts';

/** LMDB's binary needs glibc 2.34. */
const GLIBC_MINOR = 34;
const NAME = `holdfast_program-${VERSION}`;
const TAG = `py3-none-manylinux_2_${GLIBC_MINOR}_${machine()}`;
export const PROGRAM_WHEEL = `${NAME}-${TAG}.whl`;

const METADATA = `Metadata-Version: 2.4
Name: holdfast-program
Version: ${VERSION}
Summary: The command holdfast: the server and the commands of the Holdfast lock service
License-File: LICENSE
License-File: README.txt
`;
const WHEEL = `Wheel-Version: 1.0
Generator: holdfast
Root-Is-Purelib: false
Tag: ${TAG}
`;

/** Returns the path of the wheel. @param work an empty folder */
export async function packProgramWheel(work: string, archive: string, out: string): Promise<string> {
  const [data, info] = ['data', 'dist-info'].map((suffix) => join(work, `${NAME}.${suffix}`));
  const program = join(data, 'data/libexec/holdfast');
  for (const folder of [program, join(data, 'scripts'), info, out]) mkdirSync(folder, { recursive: true });
  await run(program, 'tar', '-xzf', archive, '--strip-components', '1');
  requireOldGlibc(program);

  // A wheel can't have symbolic links. The copy names the process, as in the default owner of a lock.
  rmSync(join(program, 'bin'), { recursive: true });
  copyFileSync(join(program, 'dist/cli/main.js'), join(program, 'dist/cli/holdfast.js'));
  const launcher = readFileSync(join(ROOT, 'src/cli/launcher.sh'), 'utf8');
  const installed = '../libexec/holdfast';
  const script = withOwnNode(launcher, `${installed}/libexec/node`, `${installed}/dist/cli/holdfast.js`);
  writeFileSync(join(data, 'scripts/holdfast'), `#!/bin/sh\n${script}`, { mode: 0o755 });

  cpSync(join(program, 'licenses'), join(info, 'licenses'), { recursive: true });
  copyFileSync(join(program, 'LICENSE'), join(info, 'licenses/LICENSE'));
  writeFileSync(join(info, 'METADATA'), METADATA);
  writeFileSync(join(info, 'WHEEL'), WHEEL);
  const python = (await provideVirtualEnvironment(['wheel'])).path;
  await run(work, python, '-m', 'wheel', 'pack', '--dest-dir', out, work);
  return join(out, PROGRAM_WHEEL);
}

/** pip trusts the tag. Only uWebSockets.js may ask for more, because the server adapts it or does without. */
export function requireOldGlibc(program: string): void {
  const options = { cwd: program, exclude: ['node_modules/@uwsjs/**'] };
  for (const path of globSync(['libexec/*', 'node_modules/**/*.node'], options)) {
    const versions = readFileSync(join(program, path), 'latin1').matchAll(/\0GLIBC_2\.(\d+)/g);
    const minor = Math.max(...versions.map(([, digits]) => Number(digits)));
    if (minor > GLIBC_MINOR)
      throw new Error(`${path} needs glibc 2.${minor}, but the wheel's tag promises 2.${GLIBC_MINOR}`);
  }
}
