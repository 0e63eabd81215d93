/**
 * A minimal Debian 12 in namespaces of its own. Its only network is loopback, and only its temporary folder is
 * writable. Programs run as the user nobody.
 */
import { type ChildProcessWithoutNullStreams, spawn } from 'node:child_process';
import { once } from 'node:events';
import { text } from 'node:stream/consumers';
import { until } from '../../../harness/patience.ts';
import { provideDebian } from '../../../harness/servers/programs/debian.ts';
import { provideTool } from '../../../harness/servers/programs/table.ts';
import { killAtExit } from '../../../src/cli/dev/servers/children.ts';

/** It ends when its standard input closes, and so never outlives the test. */
const SET_UP = `mount --bind -o ro "$SYSTEM" "$SYSTEM"; cd "$SYSTEM"
  mount --bind -o ro "$OPT" opt; mount --types proc proc proc; mount --types tmpfs tmpfs tmp
  "$IP" link set lo up; echo ready; exec cat`;

export interface Result {
  readonly code: number | null;
  readonly stdout: string;
  readonly stderr: string;
}

export class BareMachine {
  private readonly system: string;
  private readonly holder: ChildProcessWithoutNullStreams;

  private constructor(system: string, holder: ChildProcessWithoutNullStreams) {
    this.system = system;
    this.holder = holder;
  }

  /** @param opt the folder that appears as /opt */
  static async boot(opt: string): Promise<BareMachine> {
    const system = await provideDebian('bookworm');
    const env = { ...process.env, SYSTEM: system, OPT: opt, IP: (await provideTool('ip')).path };
    const holder = spawn('unshare', ['--mount', '--net', 'sh', '-ec', SET_UP], { env });
    holder.stderr.pipe(process.stderr);
    await until(() => holder.stdout.read() !== null);
    return new BareMachine(system, holder);
  }

  /** The program has the child's pid, and no variables but these. */
  start(words: readonly string[], variables: readonly string[] = []): ChildProcessWithoutNullStreams {
    const enter = ['--target', String(this.holder.pid), '--mount', '--net'];
    const chroot = ['chroot', '--userspec=nobody:nogroup', this.system];
    const env = ['/usr/bin/env', '--ignore-environment', '--chdir=/tmp', ...variables];
    const child = spawn('nsenter', [...enter, ...chroot, ...env, ...words]);
    killAtExit(child);
    return child;
  }

  async run(words: readonly string[], variables?: readonly string[]): Promise<Result> {
    const child = this.start(words, variables);
    const ended = once(child, 'close');
    const [stdout, stderr, [code]] = await Promise.all([text(child.stdout), text(child.stderr), ended]);
    return { code, stdout, stderr };
  }

  async stop(): Promise<void> {
    this.holder.stdin.end();
    await once(this.holder, 'exit');
  }
}
