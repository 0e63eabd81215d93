import { execFileSync } from 'node:child_process';
import {
  cpSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { dirname, join } from 'node:path';
import { expect, test } from 'vitest';
import { ROOT } from '../../harness/servers/holdfast.ts';
import { useFolder } from '../folder.ts';

const OWN = `binaries/uws_${process.platform}_${process.arch}_115.node`;
const FOREIGN = 'binaries/uws_sunos_arm_115.node';
const FILES = [OWN, FOREIGN, OWN.replace('115', '108'), OWN.replace('binaries', 'dist'), 'dist/uws.js'];
const folder = useFolder();

/**
 * Runs the script of a Holdfast in `holdfast`, and returns the files that are left of a package in `modules`.
 * With `link`, that path in Holdfast's node_modules is a link to the same path in `modules`.
 */
function prune(holdfast: string, modules: string, env = {}, link?: string): string[] {
  const project = mkdtempSync(join(folder, 'project-'));
  const uws = join(project, modules, 'uwebsockets-node20');
  for (const file of FILES) {
    mkdirSync(dirname(join(uws, file)), { recursive: true });
    writeFileSync(join(uws, file), '');
  }
  for (const file of ['package.json', 'tools/prune-binaries.js'])
    cpSync(join(ROOT, file), join(project, holdfast, file));
  if (link !== undefined) {
    const path = join(project, holdfast, 'node_modules', link);
    mkdirSync(dirname(path), { recursive: true });
    symlinkSync(join(project, modules, link), path);
  }
  execFileSync(process.execPath, ['tools/prune-binaries.js'], { cwd: join(project, holdfast), env });
  return readdirSync(uws, { recursive: true, encoding: 'utf8' })
    .filter((file) => file.includes('.'))
    .sort();
}

test('a checkout keeps only the binary that it loads', () => {
  expect(prune('.', 'node_modules')).toEqual([OWN, 'dist/uws.js']);
});

test('an install for another platform keeps the binary of that one too', () => {
  const env = { npm_config_os: 'sunos', npm_config_cpu: 'arm' };
  expect(prune('.', 'node_modules', env)).toEqual([OWN, FOREIGN, 'dist/uws.js'].sort());
});

test.each([
  ['a checkout inside a project', 'holdfast', 'node_modules'],
  ['a dependency', 'node_modules/holdfast', 'node_modules'],
  ['a dependency with packages of its own', 'node_modules/holdfast', 'node_modules/holdfast/node_modules'],
])('%s deletes nothing', (_, holdfast, modules) => {
  expect(prune(holdfast, modules)).toEqual(FILES.toSorted());
});

test.each(['.', 'uwebsockets-node20', 'uwebsockets-node20/binaries'])(
  'a checkout deletes nothing behind a link at node_modules/%s',
  (link) => expect(prune('holdfast', 'store', {}, link)).toEqual(FILES.toSorted()),
);

test('no script runs when the tarball is installed as a dependency', () => {
  const { scripts } = JSON.parse(readFileSync(join(ROOT, 'package.json'), 'utf8'));
  expect(Object.keys(scripts).filter((name) => /^(pre|post)?install$/.test(name))).toEqual([]);
});
