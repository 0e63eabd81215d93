/**
 * A Debian machine in QEMU, which reaches no outside network. It has three disks:
 *
 *   /        a writable copy of the cached system
 *   /opt     the files that the test has put into `opt` before `create`; commands run in /opt/test
 *   /media   the cached system again, read-only, as a layer for stand-in images
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { appendFileSync, existsSync, mkdirSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { printToStderr } from '../../../../src/cli/dev/programs/provide.ts';
import { Child, killAtExit } from '../../../../src/cli/dev/servers/children.ts';
import { freePorts } from '../../../../src/cli/dev/servers/ports.ts';
import { until } from '../../../../harness/patience.ts';
import { provideSystem } from './system.ts';

/** The guest also has the next two addresses. */
export const ADDRESS = '10.0.2.15';
/** For `until`. A busy emulated guest is about ten times slower than its clock says. */
export const SLOWLY = { timeout: 20 * 60_000, interval: 3_000 };

const KVM = '-accel kvm -cpu host -smp 2';
/** With -icount the clock follows the executed instructions, so default leases and probes hold on any host. */
const EMULATION = '-accel tcg,tb-size=1024 -cpu Nehalem -icount shift=0';
const KERNEL_FLAGS = [
  'root=/dev/vda rw init=/start console=ttyS0 quiet net.ifnames=0 systemd.ssh_auto=no',
  // These only save time. With fixed addresses, QEMU translates each program once.
  'norandmaps mitigations=off init_on_alloc=0 cryptomgr.notests tsc=reliable',
].join(' ');

const quoted = (text: string): string => `'${text.replaceAll("'", "'\\''")}'`;

export class Guest {
  readonly folder: string;
  readonly opt: string;
  /** Has every command with its output. */
  readonly log: string;
  /** Further variables for `onHost`. */
  readonly hostEnvironment: NodeJS.ProcessEnv = {};
  private system = '';
  private network = '';
  private cpu = existsSync('/dev/kvm') ? KVM : EMULATION;
  private qemu: Child | undefined;

  constructor(folder: string, log: string) {
    this.folder = folder;
    this.opt = join(folder, 'opt');
    this.log = log;
  }

  async prepare(): Promise<void> {
    for (const path of [dirname(this.log), join(this.opt, 'test')]) mkdirSync(path, { recursive: true });
    writeFileSync(this.log, '');
    this.system = await provideSystem();
  }

  /** Copies programs of the host to /opt/test/programs, which is also a layer of the stand-in images. */
  async addPrograms(...programs: string[]): Promise<void> {
    for (const program of programs)
      await this.onHost(`install -D -t opt/test/programs/usr/local/bin "$(command -v ${quoted(program)})"`);
  }

  /**
   * Runs the guest's own programs on its /opt before `create`, in a chroot. `npm ci` takes seconds that way, and
   * minutes in emulation. Its packages come from the host's cache.
   */
  beforeBoot(script: string): Promise<string> {
    const inside = `cd /opt/test; sudo() { "$@"; }\n${script}`;
    const outside = `cache=$(npm config get cache) registry=$(npm config get registry)
      cd ${quoted(join(this.system, 'tree'))}
      mount --bind ${quoted(this.opt)} opt; mount --bind "$cache" mnt; mount --types proc proc proc
      chroot . env -i PATH=/usr/local/bin:/usr/sbin:/usr/bin npm_config_{offline=true,audit=false,cache=/mnt,registry="$registry"} \\
        bash -ec ${quoted(inside)}`;
    return this.execute('chroot', script, 'unshare', ['--mount', '--net', 'bash', '-ec', outside]);
  }

  /** Writes the disks, and boots. @param forwards `hostfwd` and `guestfwd` options of QEMU's user network */
  async create(...forwards: string[]): Promise<void> {
    const [port] = await freePorts(1);
    this.network = ['user,id=net,restrict=on,ipv6=off', forward(port, 22), ...forwards].join(',');
    const ssh = `Hostname 127.0.0.1\nPort ${port}\nUser root\nIdentityFile ${this.folder}/login
      IdentitiesOnly yes\nBatchMode yes\nLogLevel error\nConnectTimeout 60\nKexAlgorithms curve25519-sha256
      UserKnownHostsFile ${this.folder}/known-hosts\nStrictHostKeyChecking accept-new
      ControlMaster auto\nControlPersist yes\nControlPath ${this.folder}/ssh-socket\n`;
    writeFileSync(join(this.folder, 'ssh-config'), ssh);
    await this.onHost(`ssh-keygen -q -t ed25519 -N '' -f login; mv login.pub opt/test
      ln -s ${quoted(this.system)} system
      qemu-img create -q -f qcow2 -b system/disk -F raw root.disk
      mke2fs -q -t ext4 -d opt opt.disk 8G`);
    await this.boot();
  }

  async boot(): Promise<void> {
    const flags = `${this.cpu} -m 4G -nodefaults -display none -serial stdio -kernel system/kernel -initrd system/initrd
      -drive if=virtio,file=root.disk,format=qcow2,cache=unsafe
      -drive if=virtio,file=opt.disk,format=raw,cache=unsafe
      -drive if=virtio,file=system/disk,format=raw,readonly=on
      -device virtio-rng-pci -device virtio-net-pci,netdev=net,romfile=`;
    const args = [...flags.split(/\s+/), '-netdev', this.network, '-append', KERNEL_FLAGS];
    const qemu = new Child({ command: 'qemu-system-x86_64', args, cwd: this.folder, stdio: 'pipe' });
    this.qemu = qemu;
    for (const output of [qemu.process.stdout!, qemu.process.stderr!])
      output.on('data', (data: Buffer) => appendFileSync(this.log, data));
    // After such an error QEMU only pauses the guest. Nested virtual machines can have a KVM that runs no kernel.
    qemu.process.stderr!.on('data', (data: Buffer) => data.includes('KVM internal error') && this.cutPower());
    await until(async () => !qemu.isRunning || this.run('true'), SLOWLY);
    if (qemu.isRunning) return;
    if (this.cpu === EMULATION) throw new Error(`QEMU ended with ${await qemu.ended}; see ${this.log}`);
    printToStderr(`!! KVM does not work, so the guest is EMULATED; see ${this.log}`);
    this.cpu = EMULATION;
    await this.boot();
  }

  /** The guest loses its page cache. Unlike a real disk, QEMU's loses nothing that it has received. */
  async cutPower(): Promise<void> {
    await this.qemu?.stop(0, 'SIGKILL');
  }

  /** Runs a script as root, and returns its standard output. Rejects at its first failing command. */
  run(script: string): Promise<string> {
    const command = `set -eo pipefail; cd /opt/test\n${script}`;
    return this.execute('guest', script, 'ssh', ['-F', 'ssh-config', 'guest', command]);
  }

  /** Like `run`, but on the host, in `folder`. */
  onHost(script: string): Promise<string> {
    return this.execute('host', script, 'bash', ['-eo', 'pipefail', '-c', script]);
  }

  /** Calls the API from inside: a POST if there is a body. Rejects unless the status is a success. */
  async request(url: string, body?: object, apiKey?: string): Promise<any> {
    const flags = [
      ...(body === undefined ? [] : ['--json', JSON.stringify(body)]),
      ...(apiKey === undefined ? [] : ['--oauth2-bearer', apiKey]),
    ];
    return JSON.parse(await this.run(`curl -sS --fail-with-body ${[...flags, url].map(quoted).join(' ')}`));
  }

  private async execute(where: string, script: string, program: string, args: string[]): Promise<string> {
    appendFileSync(this.log, `\n${new Date().toISOString()} ${where}$ ${script.trim()}\n`);
    const env = { ...process.env, ...this.hostEnvironment };
    const child = spawn(program, args, { cwd: this.folder, env, stdio: ['ignore', 'pipe', 'pipe'] });
    killAtExit(child);
    const output = { stdout: '', stderr: '' };
    for (const stream of ['stdout', 'stderr'] as const) {
      child[stream].setEncoding('utf8').on('data', (text: string) => {
        output[stream] += text;
        appendFileSync(this.log, text);
      });
    }
    const [code] = await once(child, 'close');
    if (code !== 0) throw new Error(`exit code ${code} of ${script}\n${output.stdout}${output.stderr}`);
    return output.stdout.trim();
  }
}

/** Returns the option that connects a loopback port of the host to a port of the guest. */
export function forward(hostPort: number, guestPort: number): string {
  return `hostfwd=tcp:127.0.0.1:${hostPort}-${ADDRESS}:${guestPort}`;
}
