import { execFileSync } from 'node:child_process';
import { cpSync, mkdirSync, mkdtempSync, readdirSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { expect, test } from 'vitest';
import { ROOT } from '../../harness/servers/holdfast.ts';
import { useFolder } from '../folder.ts';

const OWN = `binaries/uws_${process.platform}_${process.arch}_115.node`;
const FOREIGN = 'binaries/uws_sunos_arm_115.node';
const FILES = [OWN, FOREIGN, OWN.replace('115', '108'), OWN.replace('binaries', 'dist'), 'dist/uws.js'];
const folder = useFolder();

/** Runs the script of a Holdfast in `holdfast`, and returns the files that are left of a package in `modules`. */
function prune(holdfast: string, modules: string, env = {}): string[] {
  const project = mkdtempSync(join(folder, 'project-'));
  const uws = join(project, modules, 'uwebsockets-node20');
  for (const file of FILES) {
    mkdirSync(dirname(join(uws, file)), { recursive: true });
    writeFileSync(join(uws, file), '');
  }
  for (const file of ['package.json', 'tools/prune-binaries.js'])
    cpSync(join(ROOT, file), join(project, holdfast, file));
  execFileSync(process.execPath, ['tools/prune-binaries.js'], { cwd: join(project, holdfast), env });
  return readdirSync(uws, { recursive: true, encoding: 'utf8' })
    .filter((file) => file.includes('.'))
    .sort();
}

test.each([
  ['a checkout', '.', 'node_modules'],
  ['a dependency', 'node_modules/holdfast', 'node_modules'],
  ['a global package', 'lib/node_modules/holdfast', 'lib/node_modules/holdfast/node_modules'],
])('%s keeps only the binary that it loads', (_, holdfast, modules) => {
  expect(prune(holdfast, modules)).toEqual([OWN, 'dist/uws.js']);
});

test('an install for another platform keeps the binary of that one too', () => {
  const env = { npm_config_os: 'sunos', npm_config_cpu: 'arm' };
  expect(prune('.', 'node_modules', env)).toEqual([OWN, FOREIGN, 'dist/uws.js'].sort());
});

test('the package of a project around a checkout is left alone', () => {
  expect(prune('holdfast', 'node_modules')).toEqual(FILES.toSorted());
});
