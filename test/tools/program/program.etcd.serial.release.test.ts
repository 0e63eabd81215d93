/** Packs the archive and its wheel, and uses both on a machine that has nothing else. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, globSync, mkdirSync, readFileSync, readlinkSync, statSync, symlinkSync } from 'node:fs';
import { basename, join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { until } from '../../../harness/patience.ts';
import { PATIENT_SERVER } from '../../../harness/servers/failure-timeout.ts';
import { HoldfastServer, ROOT } from '../../../harness/servers/holdfast.ts';
import { provideVirtualEnvironment } from '../../../harness/servers/programs/languages.ts';
import { ARCHIVE, PROGRAM_FOLDER } from '../../../tools/program/archive.ts';
import { packProgramWheel } from '../../../tools/program/wheel.ts';
import { run } from '../../../tools/release/run.ts';
import { VERSION } from '../../../tools/server-files.js';
import { planPorts } from '../../cli/dev/up.ts';
import { useFolder } from '../../folder.ts';
import { etcdMissing } from '../../servers/missing/etcd.ts';
import { haproxyMissing } from '../../servers/missing/haproxy.ts';
import { BareMachine } from './bare-machine.ts';

/** The docs say 70 MB. */
const ARCHIVE_BYTES_MAX = 75e6;
/** No shell may split or expand this. */
const ODD_NAME = "it's $HOME";

const folder = useFolder();
const opt = join(folder, 'opt');
const unpacked = join(opt, ODD_NAME, PROGRAM_FOLDER);
const read = (...path: string[]): string => readFileSync(join(...path), 'utf8');

function newFolder(...path: string[]): string {
  mkdirSync(join(...path), { recursive: true });
  return join(...path);
}

describe.skipIf(process.platform !== 'linux')('the program', () => {
  beforeAll(async () => {
    // Another user must be able to run it, whatever the packer's umask.
    const pack = [process.execPath, join(ROOT, 'tools/program/main.ts'), folder];
    await run(folder, 'sh', '-c', 'umask 077; exec "$@"', 'sh', ...pack);
    await run(newFolder(opt, ODD_NAME), 'tar', '-xzf', join(folder, ARCHIVE));
    symlinkSync(join(ODD_NAME, PROGRAM_FOLDER, 'bin/holdfast'), join(opt, 'archive'));

    const wheel = await packProgramWheel(newFolder(folder, 'wheel'), join(folder, ARCHIVE), folder);
    await run(opt, (await provideVirtualEnvironment(['wheel'])).path, '-m', 'venv', 'venv');
    await run(opt, 'venv/bin/python', '-m', 'pip', 'install', '--no-index', wheel);
    symlinkSync('venv/bin/holdfast', join(opt, 'wheel'));
  });

  it('is one small folder that belongs to root, with deploy/ and the manual', async () => {
    expect(statSync(join(folder, ARCHIVE)).size).toBeLessThan(ARCHIVE_BYTES_MAX);
    expect(globSync('*', { cwd: join(opt, ODD_NAME) })).toEqual([PROGRAM_FOLDER]);
    const others = `tar --numeric-owner -tvzf ${ARCHIVE} | awk '$2 != "0/0"' | head`;
    expect(await run(folder, 'sh', '-c', others)).toBe('');
    for (const path of ['deploy/systemd/holdfast.service', 'docs/operating/deploy.md'])
      expect(read(unpacked, path)).toBe(read(ROOT, path));
  });

  it('has the licences of Holdfast, Node, libatomic and each dependency', () => {
    expect(read(unpacked, 'LICENSE')).toContain('Apache License');
    expect(read(unpacked, 'licenses/node.txt')).toMatch(/^Node\.js is licensed.*- OpenSSL/s);
    expect(read(unpacked, 'licenses/GPL-3.0.txt')).toContain('END OF TERMS AND CONDITIONS');
    expect(read(unpacked, 'licenses/GCC-exception-3.1.txt')).toContain('2. No Weakening of GCC Copyleft');
    const overview = read(unpacked, 'licenses/README.txt');
    const packages = globSync('node_modules/{[^@]*,@*/*}', { cwd: unpacked });
    expect(packages).toContain('node_modules/lmdb');
    for (const path of packages) {
      expect(overview).toContain(`\n  ${path} ${JSON.parse(read(unpacked, path, 'package.json')).version}: `);
      const filesIn = (cwd: string): string[] => globSync(`${path}/{LICEN,licen,NOTICE,README}*`, { cwd });
      expect(filesIn(unpacked)).toEqual(filesIn(ROOT));
    }
  });

  it.skipIf(etcdMissing || haproxyMissing)('starts the processes of `up` on its own Node', async () => {
    const cwd = newFolder(folder, 'local');
    const port = await planPorts(cwd);
    const args = ['up', `--port=${port}`, '--data=up', '--processes=2'];
    const env = { ...process.env, ...PATIENT_SERVER, HOLDFAST_FRONT: 'uws' };
    const up = new HoldfastServer(spawn(join(opt, 'archive'), args, { cwd, env }), port);
    onTestFinished(async () => void (await up.stop()));
    await up.listening();
    await up.serving();
    const children = read(`/proc/${up.pid}/task/${up.pid}/children`).trim().split(' ');
    const nodes = children.filter((pid) => basename(readlinkSync(`/proc/${pid}/exe`)) === 'node');
    expect(nodes).toHaveLength(2);
    for (const pid of nodes)
      expect(read(`/proc/${pid}/maps`)).toContain(`${unpacked}/libexec/libatomic.so.1`);
  });

  describe.skipIf(process.getuid?.() !== 0).each([
    ['/opt/archive', `/opt/${ODD_NAME}/${PROGRAM_FOLDER}`],
    ['/opt/wheel', '/opt/venv/libexec/holdfast'],
  ])('as %s, a link on a bare Debian 12', (holdfast, installed) => {
    let machine: BareMachine;
    let server: HoldfastServer;
    const locked = (name: string, ...command: string[]): string[] => [
      holdfast,
      'run',
      name,
      '--',
      ...command,
    ];

    beforeAll(async () => {
      machine = await BareMachine.boot(opt);
      const patience = Object.entries(PATIENT_SERVER).map((entry) => entry.join('='));
      server = new HoldfastServer(machine.start([holdfast, 'serve', '--front=uws'], patience), 7420);
      await server.listening();
      expect(await machine.run([holdfast, 'wait'])).toMatchObject({ code: 0 });
    });
    afterAll(async () => {
      await server?.kill();
      await machine?.stop();
    });

    it('has no Node, npm, libatomic or network, and a read-only folder', async () => {
      const script = `find /usr /etc -name node -o -name npm -o -name 'libatomic*' 2>/dev/null
        grep -o '^ *[a-z0-9]*:' /proc/net/route; touch /opt/file`;
      const { stdout, stderr } = await machine.run(['/bin/sh', '-c', script]);
      expect([stdout, stderr]).toEqual(['', expect.stringContaining('Read-only file system')]);
    });

    it('has every command, and everything that they load later', async () => {
      expect((await machine.run([holdfast, '--version'])).stdout).toBe(`${VERSION}\n`);
      const checkout = await run(ROOT, process.execPath, 'dist/cli/main.js', '--help');
      expect((await machine.run([holdfast, '--help'])).stdout.trim()).toBe(checkout);
      const { dependencies } = JSON.parse(read(ROOT, 'package.json'));
      const imports = Object.keys(dependencies).map((name) => `await import('${name}');`);
      // @peculiar/x509 needs this one first.
      const script = `await import('reflect-metadata'); ${imports.join('')}`;
      const node = ['/usr/bin/env', '--chdir', installed, 'libexec/node', '--input-type=module'];
      expect(await machine.run([...node, '--eval', script])).toMatchObject({ code: 0, stderr: '' });
      expect((await machine.run([holdfast, 'doctor'])).stdout).toMatch(/uWebSockets\.js from @uwsjs/);
    });

    it('starts the driver processes of `load`', async () => {
      const flags = [
        '--url=http://127.0.0.1:7420',
        '--processes=2',
        '--rate=100',
        '--seconds=1',
        '--warmup=0',
      ];
      expect(await machine.run([holdfast, 'load', ...flags])).toMatchObject({ code: 0 });
    });

    it.each([
      ['no variables', []],
      ['empty variables', ['PATH=', 'LD_LIBRARY_PATH=', 'PWD=']],
      ['search paths', ['PATH=/nowhere:', 'LD_LIBRARY_PATH=/nowhere', 'LC_ALL=C']],
      ['what a shell would change', ['holdfast_script=mine', 'a.b=c', 'IFS=o', 'LINES=1\n2', 'PWD=/wrong']],
    ])('leaves the environment of `run` as it was, with %s', async (_, variables) => {
      const { stdout } = await machine.run(locked('env', '/usr/bin/env', '--null'), variables);
      const entries = stdout.split('\0').slice(0, -1);
      const added = entries.filter((entry) => !variables.includes(entry)).map((entry) => entry.split('=')[0]);
      expect(entries).toEqual(expect.arrayContaining(variables));
      expect(added.sort()).toEqual(['HOLDFAST_FENCING_TOKEN', 'HOLDFAST_LOCK', 'HOLDFAST_RUN_OWNER']);
    });

    it('passes on ignored signals and the limit of open files', async () => {
      const caller = ['/bin/sh', '-c', 'trap "" HUP; ulimit -S -n 321; exec "$@"', 'sh'];
      const command = ['/bin/grep', '-hE', 'SigIgn|open files', '/proc/self/status', '/proc/self/limits'];
      const direct = await machine.run([...caller, ...command]);
      expect(direct.stdout).toMatch(/SigIgn:\s+0+1\n.* 321 /);
      expect(await machine.run([...caller, ...locked('ignored', ...command)])).toEqual(direct);
    });

    it('passes on exit codes', async () => {
      expect(await machine.run(locked('exit', '/bin/sh', '-c', 'exit 7'))).toMatchObject({ code: 7 });
      expect(await machine.run([holdfast, 'serve', '--no-such-flag'])).toMatchObject({ code: 64 });
    });

    it('passes a signal to the command', async () => {
      const script = 'trap "exit 9" TERM; echo started; while sleep 0.1; do :; done';
      const child = machine.start(locked('signal', '/bin/sh', '-c', script));
      await once(child.stdout, 'data');
      child.kill('SIGTERM');
      expect(await once(child, 'exit')).toEqual([9, null]);
    });

    // The guard does this before the lock expires. It is another Node process, with an empty environment.
    it('ends the command when `run` is killed', async () => {
      const child = machine.start([
        holdfast,
        'run',
        '--ttl=10s',
        'killed',
        '--',
        '/bin/sh',
        '-c',
        'echo $$; exec sleep 600',
      ]);
      const pid = Number(String(await once(child.stdout, 'data')));
      expect(existsSync(`/proc/${pid}/exe`)).toBe(true);
      child.kill('SIGKILL');
      await until(() => !existsSync(`/proc/${pid}/exe`));
    });

    it('ends `test-server` when its parent is killed, and leaves no files', async () => {
      const files = async (): Promise<string> => (await machine.run(['/bin/ls', '/tmp'])).stdout;
      const before = await files();
      const parent = machine.start(['/bin/sh', '-c', '"$0" test-server; exit', holdfast]);
      expect(JSON.parse(String(await once(parent.stdout, 'data')))).toMatchObject({ version: VERSION });
      const pid = read(`/proc/${parent.pid}/task/${parent.pid}/children`).trim();
      expect(readlinkSync(`/proc/${pid}/exe`)).toContain(`${installed}/libexec/node`);
      expect(await files()).not.toBe(before);
      parent.kill('SIGKILL');
      await until(() => !existsSync(`/proc/${pid}/exe`));
      await until(async () => expect(await files()).toBe(before));
    });

    it('creates the certificates of a cluster', async () => {
      const create = [holdfast, 'cluster', 'create', 'm1=127.0.0.1', '--out=prod'];
      expect(await machine.run(create)).toMatchObject({ code: 0, stderr: '' });
      expect((await machine.run(['/bin/cat', 'prod/m1/server.pem'])).stdout).toContain('BEGIN CERTIFICATE');
    });

    it('is the server itself, which survives SIGHUP and stops at SIGTERM', async () => {
      expect(readlinkSync(`/proc/${server.pid}/exe`)).toContain(`${installed}/libexec/node`);
      server.signal('SIGHUP');
      expect(await machine.run([holdfast, 'status'])).toMatchObject({ code: 0 });
      expect(await server.stop()).toEqual({ code: 0, signal: null });
    });
  });
});
