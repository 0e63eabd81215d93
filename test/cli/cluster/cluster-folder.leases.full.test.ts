/** `holdfast cluster create`, `add` and `renew`. test/e2e/network installs their folders. */
import { X509Certificate } from 'node:crypto';
import { globSync, mkdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { parseEnv } from 'node:util';
import * as fc from 'fast-check';
import { expect, it, onTestFinished } from 'vitest';
import { spawnHoldfast } from '../../../harness/servers/holdfast.ts';
import { addMachine, createCluster, renewCluster } from '../../../src/cli/cluster/cluster-folder.ts';
import { readAllFiles, readMachineFolder } from '../../../src/cli/cluster/machine-folder.ts';
import { membersText, parseMachine } from '../../../src/cli/cluster/machines.ts';
import { useFolder } from '../../folder.ts';
import { holdfast } from '../command.ts';

const DAY_MS = 86_400_000;
const THREE = ['m1=10.0.0.1', 'm2=10.0.0.2', 'm3=10.0.0.3'];
const folder = useFolder();
let count = 0;

async function create(machines = THREE, now = Date.now()): Promise<string> {
  const out = join(folder, `my cluster ${count++}`);
  await createCluster(machines, { out }, now);
  return out;
}

function filesIn(out: string): Record<string, string> {
  const names = globSync('**/{*,.*}', { cwd: out }).filter((name) => statSync(join(out, name)).isFile());
  return Object.fromEntries(names.map((name) => [name, readFileSync(join(out, name), 'utf8')]));
}

function changedFiles(before: Record<string, string>, after: Record<string, string>): string[] {
  return Object.keys({ ...before, ...after })
    .filter((name) => before[name] !== after[name])
    .sort();
}

it("gives each machine its own keys and none of the authorities', and nothing to other users", async () => {
  const out = await create(['a=10.0.0.1', 'b=[FD00:0::2]', 'c=fd00::3', 'd=Db-4.example.com', 'e=db5']);
  const files = filesIn(out);
  const keys = Object.entries(files).flatMap(([name, text]) =>
    (text.match(/(?<=PRIVATE KEY-----(\n|\\n))[\w+/]{64}(\n|\\n)[\w+/]+/g) ?? []).map((key) => [
      name,
      key.replace('\\n', '\n'),
    ]),
  );
  expect(new Set(keys.map(([, key]) => key)).size).toBe(2 + 5 * 2);
  expect(keys).toHaveLength(2 + 5 * 2);
  expect(keys.filter(([name]) => name.startsWith('authority'))).toHaveLength(2);
  const shared = ['.', ...globSync('**', { cwd: out })].filter(
    (name) => statSync(join(out, name)).mode & 0o077,
  );
  expect(shared).toEqual(['ca.crt']);
  expect(parseEnv(files['admin.env']).HOLDFAST_URL).toBe(
    'https://10.0.0.1:7420,https://[fd00::2]:7420,https://[fd00::3]:7420,https://db-4.example.com:7420,https://db5:7420',
  );
  const { publicKey } = new X509Certificate(files['ca.crt']);
  for (const name of 'abcde') {
    expect(readMachineFolder(join(out, name), Date.now())).toMatchObject({ name });
    expect(new X509Certificate(files[`${name}/etcd.pem`]).verify(publicKey)).toBe(false);
  }
});

it('certifies any IPv6 address in a form that verifies', async () => {
  await fc.assert(
    fc.asyncProperty(fc.ipV6(), async (address) => {
      fc.pre(!/^\[::(ffff:.*)?\]$/.test(new URL(`https://[${address}]`).hostname));
      const { host } = readMachineFolder(join(await create([`m1=${address}`]), 'm1'), Date.now());
      expect(host).toBe(parseMachine(`m1=${host}`).host);
    }),
    { numRuns: 30 },
  );
});

it.each<readonly [string, RegExp]>([
  ['m1=10.0.0.1 m2=10.0.0.2', /one, three or five machines, not 2/],
  ['10.0.0.1', /allowed: NAME=HOST/],
  ['../m1=10.0.0.1', /is named "..\/m1"/],
  ['authority=10.0.0.1', /except "authority"/],
  ...[
    '',
    '10.0.0.1:7420',
    'https://a',
    '0.0.0.0',
    '::',
    '10.0.0',
    '010.0.0.1',
    '0x7f',
    '[10.0.0.1]',
    'fe80::1%eth0',
    '::ffff:10.0.0.1',
    'a$b',
    'a\nb',
  ].map((host) => [`m1=${host}`, /the host of m1 is/] as const),
  ['m1=a m1=b m3=c', /two machines have the name m1/],
  ['m1=fd00::1 m2=[fd00:0::1] m3=c', /two machines have the host \[fd00::1\]/],
  ['m1=localhost m2=b m3=c', /can't reach m1/],
])('rejects %j, and writes nothing', async (machines, message) => {
  const out = join(folder, 'rejected');
  await expect(createCluster(machines.split(' '), { out }, Date.now())).rejects.toThrow(message);
  expect(statSync(out, { throwIfNoEntry: false })).toBeUndefined();
});

it('rejects an empty --out, as from an unset variable', () =>
  expect(createCluster(THREE, { out: '' }, Date.now())).rejects.toThrow('--out is empty'));

it('uses an empty folder, but never overwrites', async () => {
  mkdirSync(join(folder, 'prod'));
  const run = () => holdfast(['cluster', 'create', ...THREE, '--out', 'prod'], folder);
  expect(await run()).toMatchObject({ code: 0, stdout: expect.not.stringContaining('hf_') });
  const before = filesIn(join(folder, 'prod'));
  expect(await run()).toMatchObject({ code: 64, stderr: expect.stringContaining('prod is not empty') });
  expect(filesIn(join(folder, 'prod'))).toEqual(before);
});

it('renews expired certificates, and changes nothing else', async () => {
  const out = await create(THREE, Date.now() - 731 * DAY_MS);
  expect(() => readMachineFolder(join(out, 'm1'), Date.now())).toThrow(/expired on/);
  writeFileSync(join(out, 'm1/holdfast.env'), 'HOLDFAST_WORKERS=2\n', { flag: 'a' });
  const before = filesIn(out);
  rmSync(join(out, 'm2'), { recursive: true });
  await renewCluster(out, {}, Date.now());
  expect(changedFiles(before, filesIn(out))).toEqual([
    ...['m1/etcd.pem', 'm1/server.pem'],
    ...['m2/etcd.pem', 'm2/keys.yaml', 'm2/server.pem'],
    ...['m3/etcd.pem', 'm3/server.pem'],
  ]);
  expect(readMachineFolder(join(out, 'm2'), Date.now()).expiresAt).toBeGreaterThan(Date.now() + 729 * DAY_MS);
});

it('writes a replacement without the first API keys, and remembers it', async () => {
  const out = await create(['m1=10.0.0.1', 'm2=10.0.0.11', 'm3=110.0.0.1']);
  await renewCluster(out, { machine: 'm1=new.example' }, Date.now());
  await renewCluster(out, {}, Date.now());
  const files = filesIn(out);
  expect(files['m1/keys.yaml']).toBeUndefined();
  expect(files['m1/etcd.env']).toContain('ETCD_INITIAL_CLUSTER_STATE=existing');
  expect(Object.keys(files).filter((name) => /[^1]10\.0\.0\.1\b/.test(files[name]))).toEqual([]);
  for (const name of ['m1', 'm2'])
    expect(membersText(readMachineFolder(join(out, name), Date.now()).members)).toBe(
      'm1=https://new.example:2380,m2=https://10.0.0.11:2380,m3=https://110.0.0.1:2380',
    );
});

it("changes only the replaced machine's address, and keeps the operator's lines", async () => {
  const out = await create();
  const notes = '# 10.0.0.3 is in the other rack: https://10.0.0.3:2379\n';
  const shards = (third: string): string =>
    `${notes}shards:\n  - name: s0   # ours\n    engine: etcd\n    endpoints: [ 'https://10.0.0.1:2379', ${third} ]\n` +
    "  - { name: s1, engine: etcd, endpoints: ['https://10.0.0.3:23790'] }\n";
  writeFileSync(join(out, 'm1/shards.yaml'), shards("'https://10.0.0.3:2379'"));
  for (const file of ['m1/etcd.env', 'm3/etcd.env', 'm3/holdfast.env', 'admin.env'])
    writeFileSync(join(out, file), `${notes}OWN="a b"`, { flag: 'a' });
  const before = filesIn(out);
  await renewCluster(out, { machine: 'm3=fd00::3' }, Date.now());
  const files = filesIn(out);
  expect(files['m1/shards.yaml']).toBe(shards('"https://[fd00::3]:2379"'));
  expect(files['m1/etcd.env']).toBe(before['m1/etcd.env'].replace('10.0.0.3:2380', '[fd00::3]:2380'));
  expect(files['admin.env']).toBe(before['admin.env'].replace('10.0.0.3:7420', '[fd00::3]:7420'));
  for (const file of ['m3/etcd.env', 'm3/holdfast.env']) {
    expect(files[file]).toContain(`${notes}OWN="a b"\n`);
    expect(files[file].replace(notes, '')).not.toContain('10.0.0.3');
  }
  expect(readMachineFolder(join(out, 'm3'), Date.now())).toMatchObject({
    isReplacement: true,
    generation: 1,
  });
});

it('adds a machine that only joins, and changes no other', async () => {
  const out = await create();
  const before = filesIn(out);
  expect(await addMachine(out, 'm4=10.0.0.4', Date.now())).toContain('HOLDFAST_EXPECT_OWNERS=4');
  const files = filesIn(out);
  const others = changedFiles(before, files).filter((name) => !name.startsWith('m4/'));
  expect(others).toEqual(['admin.env', 'authority/cluster.json']);
  expect(parseEnv(files['m1/holdfast.env']).HOLDFAST_EXPECT_OWNERS).toBe('3');
  expect(parseEnv(files['m4/holdfast.env'])).toMatchObject({
    HOLDFAST_JOIN_ONLY: 'on',
    HOLDFAST_EXPECT_OWNERS: '4',
  });
  expect(parseEnv(files['admin.env']).HOLDFAST_URL).toMatch(/,https:\/\/10\.0\.0\.4:7420$/);
  const added = () => readMachineFolder(join(out, 'm4'), Date.now());
  expect(added().isMember).toBe(false);
  expect(() => readAllFiles(added())).toThrow('lacks the current API keys');
  await expect(addMachine(out, 'm4=10.0.0.5', Date.now())).rejects.toThrow('two machines have the name m4');
  await expect(addMachine(out, 'm5=10.0.0.1', Date.now())).rejects.toThrow('two machines have the host');
  expect(await renewCluster(out, { machine: 'm4=10.0.0.5' }, Date.now())).not.toContain('etcdctl');
  await renewCluster(out, { machine: 'm1=10.0.0.4' }, Date.now());
  expect(added()).toMatchObject({
    host: '10.0.0.5',
    isMember: false,
    members: [{ host: '10.0.0.4' }, {}, {}],
  });
});

it('gives a record without the newer fields the shared name, further names and machines', async () => {
  const out = await create();
  const record = JSON.parse(filesIn(out)['authority/cluster.json']);
  const fields = [
    'machines',
    'name',
    'host',
    'isReplacement',
    'clusterKey',
    'authorities',
    'server',
    'etcd',
    'cert',
    'key',
  ];
  writeFileSync(join(out, 'authority/cluster.json'), JSON.stringify(record, fields));
  const renew = (...words: string[]) => holdfast(['cluster', 'renew', out, ...words], folder);
  expect(await renew('--name', '*.example')).toMatchObject({ code: 64 });
  expect(await renew('--name', 'Locks.example', '--name', '10.0.9.9')).toMatchObject({ code: 0 });
  await addMachine(out, 'm4=four.example', Date.now());
  await renewCluster(out, { names: ['new.example'] }, Date.now());
  const namesOf = (file: string) => new X509Certificate(filesIn(out)[file]).subjectAltName;
  const shared = 'DNS:holdfast, DNS:locks.example, IP Address:10.0.9.9, DNS:new.example';
  expect(namesOf('m1/server.pem')).toBe(`IP Address:10.0.0.1, ${shared}`);
  expect(namesOf('m4/server.pem')).toBe(`DNS:four.example, ${shared}`);
  expect(namesOf('m1/etcd.pem')).toBe('IP Address:10.0.0.1');
});

it.each([
  [1, undefined],
  [400, /ca\.crt is valid only from/],
])(
  'renews what a clock that was %i days ahead has created, unless its authority is not valid yet',
  async (days, error) => {
    const out = await create(THREE, Date.now() + days * DAY_MS);
    await renewCluster(out, {}, Date.now());
    const read = () => readMachineFolder(join(out, 'm1'), Date.now());
    if (error === undefined) expect(read().etcdCa.validFromDate.getTime()).toBeLessThan(Date.now());
    else expect(read).toThrow(error);
  },
);

it('rejects a copy that has landed inside an older one', async () => {
  const out = await create();
  mkdirSync(join(out, 'm1/m1'));
  expect(() => readMachineFolder(join(out, 'm1'), Date.now())).toThrow('m1/m1 is not a file');
});

it('rejects a renewal that it cannot make', async () => {
  const out = await create();
  const before = filesIn(out);
  const renew = (path: string, machine?: string) => renewCluster(path, { machine }, Date.now());
  await expect(renew(out, 'm4=10.0.0.4')).rejects.toThrow('allowed: m1, m2, m3');
  await expect(renew(out, 'm3=10.0.0.2')).rejects.toThrow('two machines have the host');
  await expect(renew(join(out, 'm1'))).rejects.toThrow('cluster.json is missing');
  await expect(renew(await create(['m1=a']), 'm1=b')).rejects.toThrow('nothing to join');
  expect(filesIn(out)).toEqual(before);
  writeFileSync(join(out, 'authority/cluster.json'), before['authority/cluster.json'].replace('MIGH', ''));
  await expect(renew(out)).rejects.toThrow('cluster.json is damaged');
});

it('gives the commands all that they need in admin.env, and status warns before an expiry', async () => {
  const out = await create(['m1=127.0.0.1'], Date.now() - 710 * DAY_MS);
  const [pem, keys, ca] = ['m1/server.pem', 'm1/keys.yaml', 'ca.crt'].map((name) => join(out, name));
  const admin = parseEnv(readFileSync(join(out, 'admin.env'), 'utf8')) as Record<string, string>;
  const server = await spawnHoldfast({ folder, args: ['--tls-cert', pem, '--tls-key', pem, '--keys', keys] });
  onTestFinished(() => server.kill());
  await server.listening();
  const run = (words: string[], variables = {}) =>
    holdfast(words, folder, { ...admin, HOLDFAST_URL: `https://127.0.0.1:${server.port}`, ...variables });
  const none = { HOLDFAST_CA: '' };
  const succeeded = { code: 0 };
  expect(await run(['wait'])).toMatchObject(succeeded);
  expect(await run(['status'])).toMatchObject({
    code: 0,
    stderr: expect.stringContaining('The certificate "server" of'),
  });
  expect(await run(['acquire', 'a'], { HOLDFAST_CA: readFileSync(ca, 'utf8') })).toMatchObject(succeeded);
  const load = 'load --rate 20 --seconds 1 --warmup 0 --processes 2 --ca'.split(' ');
  expect(await run([...load, ca], none)).toMatchObject(succeeded);
  const { stdout } = await run(['run', 'b', '--ca', ca, '--', 'env'], none);
  expect([stdout.includes('HOLDFAST_LOCK=b'), stdout.includes(ca)]).toEqual([true, false]);

  const failed = (code: number, text: string) => ({ code, stderr: expect.stringContaining(text) });
  const other = join(await create(['m1=127.0.0.1']), 'ca.crt');
  expect(await run(['status', '--ca', other])).toMatchObject(failed(69, 'name its authority in HOLDFAST_CA'));
  expect(await run(['wait', '--timeout', '0'], none)).toMatchObject(failed(69, 'name its authority'));
  expect(await run(['status', '--ca', keys])).toMatchObject(failed(78, '--ca has no certificate'));
  expect(await run(['status'], { HOLDFAST_CA: admin.HOLDFAST_CA.slice(0, 99) })).toMatchObject(
    failed(78, 'HOLDFAST_CA has no certificate that can be parsed'),
  );
});
