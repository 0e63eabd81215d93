/** `holdfast doctor` on files, on this machine, and on addresses where nothing works. */
import { mkdirSync, readdirSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { describe, expect, it, type TestContext } from 'vitest';
import { createAuthority } from '../../../src/cli/dev/local-authority.ts';
import { freePorts } from '../../../src/cli/dev/servers/ports.ts';
import { checkFileSystem } from '../../../src/cli/doctor/disk.ts';
import { checkResources } from '../../../src/cli/doctor/machine.ts';
import { cpuQuota } from '../../../src/platform/resources/cgroups.ts';
import { describeAddress } from '../../../src/cli/doctor/peers.ts';
import { makeKey } from '../../../src/platform/config/access/keys.ts';
import { Check } from '../../../src/platform/finding.ts';
import { temporaryFolder } from '../../../harness/servers/holdfast.ts';
import { holdfast } from '../command.ts';
import { doctor, matching } from './report.ts';

const DAY_MS = 86_400_000;
const GIB = 1024 ** 3;

/** Objects are written as JSON, which is valid YAML. */
async function folderWith({ onTestFinished }: TestContext, files: Record<string, unknown>): Promise<string> {
  const { path, remove } = await temporaryFolder();
  onTestFinished(remove);
  for (const [name, content] of Object.entries(files)) {
    mkdirSync(dirname(join(path, name)), { recursive: true });
    writeFileSync(join(path, name), typeof content === 'string' ? content : JSON.stringify(content));
  }
  return path;
}

function keyOf(principal: string, more: object = {}): object {
  const { id, hash } = makeKey();
  return { id, hash, principal, rights: ['lock'], ...more };
}

describe.concurrent('holdfast doctor', () => {
  it('passes with the defaults, prints one line per check, and leaves no file', async (context) => {
    const folder = await folderWith(context, {});
    const { code, stdout } = await holdfast(['doctor', '--port', '0'], folder);
    const [checks, summary] = stdout.split('\n\n');
    for (const line of checks.split('\n')) expect(line).toMatch(/^(ok {4}\S.*: |warn {2}\S.*: .*\. Fix: )\S/);
    for (const name of ['front', 'open-files', 'cpu', 'memory', 'folder', 'file-system', 'fsync'])
      expect(checks).toContain(` machine.${name}`);
    expect(summary).toMatch(/^\d+ ok, \d+ warn, 0 fail\n$/);
    expect(code).toBe(0);
    expect(readdirSync(folder)).toEqual([]);
  });

  it('reports every wrong setting and file, from flags, variables and --config', async (context) => {
    const folder = await folderWith(context, {
      'holdfast.yaml': { workers: 'many', shards: 'shards.yaml' },
      'shards.yaml': { shards: [{ name: 's0', engine: 'etcd' }] },
    });
    const args = ['--offline', '--config', 'holdfast.yaml', '--keys', 'none.yaml', '--metrics', 'x'];
    const report = await doctor(args, folder, { HOLDFAST_PORT: 'http' });
    expect(report.lines('')).toEqual(
      matching(
        /^fail : HOLDFAST_PORT is "http"; use an integer/,
        /^fail .*holdfast\.yaml: workers is "many"/,
        /^fail : --metrics/,
        /^fail .*shards\[0\]\.endpoints is missing; use /,
        /^fail .*none\.yaml/,
        /^ok : no contradictions/,
      ),
    );
  });

  it('warns before certificates and keys expire, and fails afterwards', async (context) => {
    const now = Date.now();
    const authority = await createAuthority(now);
    const soon = await authority.issue(now - DAY_MS, now + 5.5 * DAY_MS);
    const old = await authority.issue(now - 2 * DAY_MS, now - DAY_MS);
    const tls = { ca: 'ca.pem', cert: 'old.pem', key: 'old.key' };
    const folder = await folderWith(context, {
      'ca.pem': authority.cert,
      'soon.pem': soon.cert,
      'soon.key': soon.key,
      'old.pem': old.cert,
      'old.key': old.key,
      'shards.yaml': { shards: [{ name: 's0', engine: 'etcd', endpoints: ['https://127.0.0.1:1'], tls }] },
      'soon.yaml': { keys: [keyOf('a'), keyOf('b', { expires: new Date(now + DAY_MS).toISOString() })] },
      'old.yaml': { keys: [keyOf('a', { expires: '2020-01-01' })] },
    });
    const argsFor = (age: string): string[] =>
      `--offline --tls-cert ${age}.pem --tls-key ${age}.key --keys ${age}.yaml`.split(' ');
    const warned = await doctor(argsFor('soon'), folder);
    expect(warned.code).toBe(0);
    expect(warned.lines('files.certificate')).toEqual(matching(/^warn .*in 5 days; renew/));
    expect(warned.lines('files.keys')).toEqual(matching(/^warn .*: key \w+ of b expires on/));
    expect((await doctor([...argsFor('soon'), '--strict'], folder)).code).toBe(1);

    const failed = await doctor([...argsFor('old'), '--shards', 'shards.yaml'], folder);
    expect(failed.lines('files.certificate')).toEqual(
      matching(
        / CA of shard s0: expires/,
        /^fail client certificate of shard s0: expired/,
        /^fail .*expired/,
      ),
    );
    expect(failed.lines('files.keys')).toEqual(matching(/^fail .*no key is valid/));
    expect([...failed.lines('etcd'), ...failed.lines('machine')]).toEqual([]);
  });

  it('names limits that contradict each other', async (context) => {
    const limits = [
      { principal: 'a', locks: 100, waiters: 200 },
      { namespace: '*', locks: 50 },
      { principal: 'typo', requestsPerSecond: 5 },
    ];
    const shard = { name: 's0', engine: 'etcd', endpoints: ['http://127.0.0.1:1'], quotaBytes: 1_000_000 };
    const folder = await folderWith(context, { k: { keys: [keyOf('a')], limits }, s: { shards: [shard] } });
    const args = '--offline --keys k --shards s --request-timeout-ms 1000 --cache-check 0.1'.split(' ');
    expect((await doctor(args, folder)).lines('files.limits')).toEqual(
      matching(
        /request-timeout-ms is 1000/,
        /quotaBytes of shard s0/,
        /cache-check has no effect/,
        /200 waiters, but only 100 locks/,
        /100 locks, but its namespace default only 50/,
        /principal typo has limits but no key/,
      ),
    );
  });

  it('names a damaged data file, and a folder that cannot be used', async (context) => {
    const folder = await folderWith(context, { 'data/s1/data.mdb': 'x'.repeat(9_000), file: '' });
    const { failures } = await doctor(['--audit', 'file/audit'], folder);
    expect(failures.map(({ message }) => message)).toEqual(matching(/ENOTDIR/, /s1.data\.mdb is damaged/));
  });

  it('names every system that is down, without showing a secret', async (context) => {
    const address = `127.0.0.1:${(await freePorts(1))[0]}`;
    const auth = { username: 'u', passwordFile: 'password' };
    const folder = await folderWith(context, {
      password: 'sesame1',
      'login.yaml': { mechanism: 'plain', username: 'u', password: 'sesame2' },
      'shards.yaml': { shards: [{ name: 's0', engine: 'etcd', endpoints: [`http://${address}`], auth }] },
    });
    const report = await doctor(['--kafka', address, '--kafka-login', 'login.yaml'], folder, {
      HOLDFAST_SHARDS: 'shards.yaml',
      HOLDFAST_REDIS: `redis://u:sesame3@${address}`,
      HOLDFAST_POSTGRES: `postgres://u:sesame4@${address}/audit`,
      HOLDFAST_S3: 's3://bucket',
      HOLDFAST_S3_ENDPOINT: `http://${address}`,
      AWS_ACCESS_KEY_ID: 'dummy',
      AWS_SECRET_ACCESS_KEY: 'sesame5',
      AWS_EC2_METADATA_DISABLED: 'true',
    });
    const down = ['etcd.reachable', 'redis', 'kafka.broker', 'postgres.reachable', 's3.reachable'];
    expect(report.failures.map(({ check }) => check)).toEqual(down);
    for (const { message } of report.failures) expect(message).toMatch(/refused/i);
    expect(report.output).not.toContain('sesame');
    const wrong = await doctor(['--redis', 'redis:/u:sesame@x', '--postgres', 'u:sesame@x'], folder);
    expect(wrong.failures).toHaveLength(2);
    expect(wrong.output).not.toContain('sesame');
  });
});

it('rejects an address only if another process could not use it', () => {
  const statusOf = (own: string, failure: string | undefined, ...others: string[]): string =>
    describeAddress(
      own,
      failure,
      others.map((address) => ({ address })),
    ).status;
  for (const own of ['127.0.0.1:0', '0.0.0.0:1', '[::1]:1'])
    expect([statusOf(own, undefined, 'localhost:2'), statusOf(own, undefined, 'b.invalid:2')]).toEqual([
      'ok',
      'fail',
    ]);
  expect(statusOf('a.invalid:1', undefined, 'b.invalid:2')).toBe('ok');
  expect(statusOf('a.invalid:1', 'no response')).toBe('warn');
});

it('ends a check that never returns', async () => {
  const findings = await new Check('stuck').run('wake it', () => new Promise(() => {}), 1);
  expect(findings).toMatchObject([{ status: 'fail', message: 'no result within 0.001 s', fix: 'wake it' }]);
});

it('reads the lowest CPU quota of the control groups', async (context) => {
  const v2 = await folderWith(context, {
    'proc/self/cgroup': '0::/pod/container\n',
    'sys/fs/cgroup/pod/container/cpu.max': 'max 100000\n',
    'sys/fs/cgroup/pod/cpu.max': '150000 100000\n',
  });
  // In a container, the group's own folder is mounted at the top.
  const v1 = await folderWith(context, {
    'proc/self/cgroup': '5:cpuset:/x\n4:cpu,cpuacct:/docker/1f\n',
    'sys/fs/cgroup/cpu/cpu.cfs_quota_us': '50000\n',
    'sys/fs/cgroup/cpu/cpu.cfs_period_us': '100000\n',
  });
  expect([v2, v1, await folderWith(context, {})].map(cpuQuota)).toEqual([1.5, 0.5, Infinity]);
});

it('compares the limits of a container with the workers', () => {
  const small = { openFiles: 1_024, cores: 2, memoryBytes: GIB / 2 };
  expect(checkResources(small, 8).map(({ fix }) => fix)).toEqual(matching(/65536/, /--workers 1/, /memory/));
  const large = { openFiles: 65_536, cores: 9, memoryBytes: 2 * GIB };
  expect(checkResources(large, 8).map(({ status }) => status)).toEqual(['ok', 'ok', 'ok']);
  expect(checkResources(large, 1)[1].message).toContain('A second worker pays only if');
});

it('rejects network file systems for a store, and warns about volatile ones', () => {
  const statusOf = (type: number, hasStore = true) => checkFileSystem(new Check(''), type, hasStore).status;
  const [ext4, nfs, cifs, tmpfs] = [0xef53, 0x6969, 0xff534d42 | 0, 0x01021994];
  expect([ext4, nfs, cifs, tmpfs].map((type) => statusOf(type))).toEqual(['ok', 'fail', 'fail', 'warn']);
  expect(statusOf(nfs, false)).toBe('ok');
});
