/** Which commands get NODE_OPTIONS. A script in the place of Node shows what the launcher has left. */
import { execFileSync } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, expect, test } from 'vitest';
import { ROOT } from '../../harness/servers/holdfast.ts';
import { useFolder } from '../folder.ts';

const LAUNCHER = readFileSync(join(ROOT, 'src/cli/launcher.sh'), 'utf8');
const NODE_OPTIONS = `--require "/no such/$file.cjs"  --title='a*'`;
const folder = useFolder();

beforeAll(() => {
  const node = '#!/bin/sh\nprintf %s "${NODE_OPTIONS-unset} $NODE_USE_ENV_PROXY $NODE_EXTRA_CA_CERTS"';
  writeFileSync(join(folder, 'node'), node, { mode: 0o755 });
  const inheritance = JSON.stringify(join(ROOT, 'src/cli/client/run/inheritance.ts'));
  const program = `const { environment } = (await import(${inheritance})).readInheritance([]);
    console.log(JSON.stringify(environment.map(String).filter((entry) => entry.includes('NODE_OPTIONS'))));`;
  writeFileSync(join(folder, 'run.mjs'), program);
});

test.for<[string, boolean]>([
  ['serve', true],
  ['serve --port 0', true],
  ['doctor', true],
  ['up', true],
  ['audit sink --log json', true],
  ['load', true],
  ['slo', true],
  ['', false],
  ['run serve', false],
  ['ls', false],
  ['audit history', false],
  ['test-server', false],
])('holdfast %s obeys it: %s', ([words, obeys]) => {
  const env = { PATH: folder, NODE_OPTIONS, NODE_USE_ENV_PROXY: '1', NODE_EXTRA_CA_CERTS: 'ca.crt' };
  const output = execFileSync('/bin/sh', ['-c', LAUNCHER, 'holdfast', ...words.split(' ')], { env });
  expect(String(output)).toBe(`${obeys ? NODE_OPTIONS : 'unset'} 1 ca.crt`);
});

test.for([
  ['with', LAUNCHER],
  ['without', LAUNCHER.replaceAll('/proc/', '/no-proc/')],
])('run passes it on unchanged, %s the record from /proc', ([, launcher]) => {
  for (const value of [NODE_OPTIONS, '', undefined]) {
    const env = { PATH: process.env['PATH'], NODE_OPTIONS: value };
    const output = execFileSync('/bin/sh', ['-c', launcher, join(folder, 'run.mjs'), 'run'], { env });
    expect(JSON.parse(String(output))).toEqual(value === undefined ? [] : [`NODE_OPTIONS=${value}`]);
  }
});
