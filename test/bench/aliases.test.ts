import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { ARGS_OF_PART } from '../../bench/figures/parts.ts';
import { currentCommand } from '../../bench/runner/aliases.ts';
import { QUESTIONS, SCENARIOS } from '../../bench/runner/scenarios.ts';
import { LATEST_RELEASE } from '../../harness/servers/release.ts';
import { RELEASED_FLAGS, RELEASED_PARTS, RELEASED_SCRIPTS } from './released.ts';

function translate(line: string): string {
  const [name, ...args] = line.split(' ');
  return currentCommand(name, args).join(' ');
}

test.each([
  ['audit', 'settings --json reports/bench/audit.json'],
  ['audit 9 8 7 off,off@../a@b --json=x@y', 'settings 9 8 7 off --json x@y --program this,../a@b'],
  ['audit --json x@y 9 8 7 kafka@a', 'settings --json x@y 9 8 7 kafka --program a'],
  ['secured --json x 5', 'settings 66667 12 5 off,secured --workload client-example --json x'],
  ['rates --json x', 'settings 66667 12 3 off,secured --workload client-example --json x'],
  ['client --ttl 5 --callers 3 --json x', 'clients --only TypeScript --no-redis --callers 3 --json x'],
  ['standby --runs 1 on,../a', 'standby --runs 1 on --program this,../a'],
  ['standby ../a', 'standby on --program ../a'],
  ['sessions --against=../a --runs 1', 'sessions --program this,../a --runs 1'],
  ['overload kill --against ../a', 'overload kill --program this,../a'],
  ['idle --release abc', 'idle --program abc,this'],
  ['idle --no-release --turns 1', 'idle --turns 1'],
  ['held --release --locks 5', `held --program ${LATEST_RELEASE} --locks 5`],
  ['rounds --frames 9 --turns 4 --json x', `compare ${LATEST_RELEASE} --only steady --runs 4 --json x`],
  ['rounds --release abc --ops 1 --json x', 'compare abc --only one-op --json x'],
  ['rounds --program ../a --json x', 'compare ../a --only steady --json x'],
  ['peers --release --warmup-seconds 2 --json x', 'compare --only flood --warmup 2 --json x'],
])('%s is now %s', (old, current) => expect(translate(old)).toBe(current));

test('peers --fronts selects rows and times, which further flags override', () => {
  expect(translate('peers --fronts')).toMatch(/^peers --only holdfast,.*,node-http,nested-txn --runs 2 /);
  expect(translate('peers --only hello-1,node,release-http --fronts --runs 1')).toMatch(
    /^peers --only node --runs 2 .* --runs 1$/,
  );
});

test.each([
  'standby off,on --held=5',
  'overload --against',
  'peers --only=holdfast',
  'held',
  'unknown --release',
  'constructor',
])('%s is left as it is', (line) => expect(translate(line)).toBe(line));

test.each(Object.keys(RELEASED_FLAGS))('the released scenario %s exists, or has an alias', (name) => {
  expect(Object.keys(SCENARIOS)).toContain(translate(name).split(' ')[0]);
});

test.each(RELEASED_PARTS)('the released part %s of figures starts a scenario', (name) => {
  expect(Object.keys(SCENARIOS)).toContain(ARGS_OF_PART[name]?.split(' ')[0]);
});

test('each released npm script starts the scenario of its name', () => {
  const { scripts } = JSON.parse(readFileSync('package.json', 'utf8')) as { scripts: Record<string, string> };
  for (const name of RELEASED_SCRIPTS) {
    const command = name === 'ceiling' ? 'stores --only ceiling' : name;
    expect(scripts[`bench:${name}`]).toBe(`${scripts['bench']} ${command}`);
  }
  expect(Object.keys(scripts)).toEqual(expect.arrayContaining(['slo', 'load', 'load:http']));
});

test.each(Object.entries(SCENARIOS))('%s is listed under one question', (_, [program]) => {
  const path = program.href.slice(new URL('../../bench/', import.meta.url).href.length);
  expect(Object.values(QUESTIONS).filter((folder) => folder.test(path))).toHaveLength(1);
});
