/** The default owner. The suite in test/conformance shows it on real servers. */
import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { labelOf, programOf } from '../../src/client/process-owner.ts';

const CASES: [string, string, number, string][] = JSON.parse(
  readFileSync(new URL('../conformance/default-owners.json', import.meta.url), 'utf8'),
);

test.each(CASES)('%j on %j is cleaned and cut as in every client', (program, host, pid, label) => {
  expect(labelOf(program, host, pid)).toBe(label);
});

test.each([
  [['/srv/orders.mjs', '--password', 'secret'], [], 'orders'],
  [['C:\\shop\\orders.worker.ts'], ['--enable-source-maps'], 'orders.worker'],
  [['/secret'], ['--input-type=module', '-e', 'work()'], 'node'],
  [['secret'], ['--eval=work()'], 'node'],
  [['-', 'secret'], [], 'node'],
  [[], [], 'node'],
])('the arguments %j after %j name the program only', (args, execArgv, program) => {
  expect(programOf({ argv: ['/usr/bin/node', ...args], execArgv })).toBe(program);
});
