/** Plain `holdfast doctor` on a machine with the service. A script stands in for systemctl. */
import { mkdtempSync, writeFileSync } from 'node:fs';
import { userInfo } from 'node:os';
import { join } from 'node:path';
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { parseVariables } from '../../../src/cli/doctor/unit.ts';
import { useFolder } from '../../folder.ts';
import { doctor, matching, type Report } from './report.ts';

const parent = useFolder();

function doctorWith(properties: object, args = ['--offline'], env = {}): Promise<Report> {
  const folder = mkdtempSync(join(parent, 'machine-'));
  const shown = Object.entries({
    LoadState: 'loaded',
    ActiveState: 'active',
    User: userInfo().username,
    WorkingDirectory: folder,
    ExecStart: '{ path=/usr/bin/env ; argv[]=/usr/bin/env node main.js serve ; ignore_errors=no }',
    Environment: 'HOLDFAST_PORT=0 HOLDFAST_SHARDS=overridden.yaml "HOLDFAST_KEYS=my keys.yaml"',
    EnvironmentFiles: `${folder}/holdfast.env (ignore_errors=yes)`,
    ...properties,
  }).map(([name, value]) => `${name}=${value}\n`);
  writeFileSync(join(folder, 'systemctl'), `#!/bin/sh\ncat <<END\n${shown.join('')}END\n`, { mode: 0o755 });
  writeFileSync(join(folder, 'holdfast.env'), 'HOLDFAST_SHARDS=missing.yaml\n');
  return doctor(args, parent, { PATH: `${folder}:${process.env['PATH']}`, HOLDFAST_PORT: '', ...env });
}

describe.concurrent('holdfast doctor without settings', () => {
  it("checks the unit's settings, in its folder, also in the shell of a client", async () => {
    const report = await doctorWith({}, ['--offline'], { HOLDFAST_CLUSTER_ID: '5f0c2a9e41d7b386' });
    expect(report.lines('service')).toEqual(matching(/^ok holdfast.service: active/));
    expect(report.failures.map(({ message }) => message)).toEqual(
      matching(/machine-\w+\/missing\.yaml/, /machine-\w+\/my keys\.yaml/),
    );
  });

  it('warns about a service that does not run', async () => {
    const report = await doctorWith({ ActiveState: 'failed' }, []);
    expect(report.lines('service')).toEqual(matching(/^warn holdfast.service: failed/));
  });

  it.each([
    ['30s', '', /^warn .*300 s.*after 30 s.*TimeoutStopSec=310/],
    ['30s', 'HOLDFAST_STOP_TIMEOUT=20s', /^ok /],
    ['5min 10s', '', /^ok /],
    ['5min 10s', 'HOLDFAST_STOP_TIMEOUT=10m', /^warn .*TimeoutStopSec=610/],
    ['infinity', 'HOLDFAST_STOP_TIMEOUT=1h', /^ok /],
  ])(
    'compares the %s that systemd allows with the stop timeout %s',
    async (TimeoutStopUSec, Environment, line) => {
      expect((await doctorWith({ TimeoutStopUSec, Environment })).lines('supervisor')).toEqual(
        matching(line),
      );
    },
  );

  it('accepts a unit without settings', async () => {
    const report = await doctorWith({ Environment: '', EnvironmentFiles: 'none (ignore_errors=yes)' });
    expect([report.code, report.lines('service')]).toEqual([0, matching(/^ok /)]);
  });

  it.each([
    [{ EnvironmentFiles: 'none (ignore_errors=no)' }, /^fail .*ENOENT/],
    [{ EnvironmentFiles: '. (ignore_errors=yes)' }, /^fail .*EISDIR/],
    [{ User: 'holdfast-unknown' }, /^fail .*no such user/s],
    [{ ExecStart: '{ argv[]=holdfast serve --port 1 ; }' }, /^fail .*the unit's flags/],
  ])('fails instead of checking the defaults, for %o', async (properties, line) => {
    expect((await doctorWith(properties)).lines('')).toEqual(matching(line));
  });
});

it('leaves the service alone if a flag or a variable gives a setting', async () => {
  for (const report of [
    await doctorWith({}, ['--offline', '--workers', '1']),
    await doctorWith({}, ['--offline'], { HOLDFAST_WORKERS: '1' }),
  ])
    expect([report.code, report.lines('service')]).toEqual([0, []]);
});

it('warns in a pod whose manifest predates the stop timeout', async () => {
  const pod = { KUBERNETES_SERVICE_HOST: '127.0.0.1', POD_IP: '127.0.0.1' };
  const linesWith = async (env: object) =>
    (await doctor(['--offline'], parent, { ...pod, ...env })).lines('supervisor');
  expect(await linesWith({})).toEqual(matching(/^warn .*terminationGracePeriodSeconds to 310/));
  expect(await linesWith({ HOLDFAST_STOP_TIMEOUT: '300s' })).toEqual([]);
});

describe('an environment file', () => {
  it('has comments, continued lines and three kinds of values', () => {
    const text = `# A=1\n;B=2\n C = a#b "c" \r\nD='x\\\nE=y'\nF="\\"\\n"\nG=a\\\nb\nH=\n`;
    expect(parseVariables(text)).toEqual({ C: 'a#b "c"', D: 'x\\\nE=y', F: '"\\n', G: 'ab', H: '' });
  });

  it('keeps any quoted value', async () => {
    const values = fc.string({ unit: fc.constantFrom(...'A= \n\\"\'#$') });
    const property = fc.property(values, (value) => {
      const text = `A="${value.replaceAll(/["\\$]/g, '\\$&')}"\nB=1`;
      expect(parseVariables(text)).toEqual({ A: value, B: '1' });
    });
    await fc.assert(property);
  });
});
