/** Every flag and setting takes effect, or is reported. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { optionsOf, readFlags } from '../../loadtest/options.ts';
import { isForFrames } from '../../loadtest/settings.ts';
import { opsOf, workloadNames } from '../../loadtest/workload.ts';
import { useFolder } from '../folder.ts';

const folder = useFolder();
const cycle = ['acquire', 'release'];

function read(flags: string, workload?: object) {
  const file = join(folder, 'mine.yaml');
  writeFileSync(file, JSON.stringify({ about: '', ...workload }));
  return optionsOf(
    readFlags([...flags.split(' ').filter(Boolean), ...(workload ? ['--workload', file] : [])]),
  );
}

test.each(workloadNames())('the built-in workload %s has no warning with a warm-up of 3 s', (name) => {
  expect(read(`--workload ${name} --warmup 3`).warnings).toEqual([]);
});

test.each<[string, object?]>([
  ['--from 100 --to 2000'],
  ['--from 100'],
  ['--rate 5000 --to 2000'],
  ['--profile peak --to 2000'],
  ['--profile peak --from 100'],
  ['', { cycle, from: 100, to: 2000 }],
  ['--rate 100', { cycle, profile: 'ramp', to: 2000 }],
])('"%s" %j would send more than was asked for', (flags, workload) => {
  expect(() => read(flags, workload)).toThrow(/ops\/s, but the profile \w+ would send/);
});

test.each<[string, string, object?]>([
  ['--rate 100 --to 2000', '--to has no effect with the profile steady'],
  ['--steps 3', '--steps has no effect'],
  ['--profile ramp --rate 1000 --to 2000', '--rate has no effect'],
  ['--profile step --to 1M --seconds 5', 'the run takes 20 s'],
  ['--profile step --from 50 --to 100k', 'lowered from 64 to 1,'],
  ['--in-flight 64 --rate 100', '--rate is only a maximum'],
  ['--in-flight 9000 --protocol json', 'of the ops in flight have no client'],
  ['--clients 5', '--clients has no effect'],
  ['--pipelining 4', '--pipelining has no effect'],
  ['--protocol http --ops-per-frame 8', '--ops-per-frame has no effect'],
  ['--protocol json --names 10 --clients 20', '--names is raised to 20'],
  ['--workload get --hold 5', '--hold has no effect'],
  ['--workload strong-reads --ttl 5000', '--ttl has no effect'],
  ['--workload renew --rate 100 --names 10k --ttl 30000', 'its locks can expire'],
  ['--workload get --ttl 5000', 'expire during the run'],
  ['--hold 15000 --rate 100', 'the warm-up must be at least that long'],
  ['', '"hold" has no effect', { before: [{ hold: 5 }], cycle }],
  ['', '"hold" has no effect', { cycle: [...cycle, { hold: 5 }] }],
  ['', '"limit" has no effect', { limit: 3, cycle }],
  ['', '"waitMs" has no effect', { waitMs: 3, cycle: ['get'] }],
  ['', '"times" has no effect on release', { cycle: ['acquire', { release: { times: 2 } }] }],
  ['', '"session.keepalive" has no effect', { cycle: [...cycle, 'session.keepalive'] }],
  ['', 'which is no error code', { expect: ['lock-held'], cycle }],
  ['--protocol http', '"events" has no effect', { events: true, cycle }],
])('"%s" warns that %s', (flags, warning, workload) => {
  expect(read(flags, workload).warnings).toEqual([expect.stringContaining(warning)]);
});

test("a file's setup is that of each part of its mix", () => {
  const mix = [1, 2].map((weight) => ({ weight, cycle: ['renew'] }));
  const { workload } = read('', { before: ['acquire'], after: ['release'], mix }).settings;
  expect(workload.parts.map(opsOf)).toEqual([1, 1]);
});

test('parts that each acquire private names do not get the same prepared frames', () => {
  const mix = [1, 2].map((weight) => ({ weight, cycle }));
  expect(isForFrames(read('', { mix }).settings)).toBe(false);
});

test.each([
  ['--rate 23k', undefined, 23_000],
  ['--rate 1.5M', undefined, 1_500_000],
  ['--rate 0.5', undefined, 0.5],
  ['--rate 1e3', undefined, 1_000],
  ['', { rate: '23k', cycle }, 23_000],
])('"%s" %j is a rate of %d', (flags, workload, rate) => {
  expect(read(flags, workload).settings.stretches[0].from).toBe(rate);
});

test.each([
  ['', { names: 64, opsPerFrame: 64 }],
  ['--rate 100', { names: 98, opsPerFrame: 7 }],
  ['--rate 100 --names 100', { names: 98, opsPerFrame: 7 }],
  ['--processes 3', { names: 99, opsPerFrame: 33 }],
  ['--protocol json --processes 3', { names: 99, clients: 99 }],
])('a file of 100 names needs no --names with "%s"', (flags, size) => {
  const file = join(folder, 'names.txt');
  writeFileSync(file, Array.from({ length: 100 }, (_, i) => `job-${100 + i}\n`).join(''));
  expect(read(`--names-file ${file} ${flags}`).settings).toMatchObject(size);
});
