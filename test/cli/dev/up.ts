/** Runs `holdfast up` as a child process, as users do. */
import { execFile, spawn, type ChildProcess } from 'node:child_process';
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { freePorts } from '../../../src/cli/dev/servers/ports.ts';
import { ROOT } from '../../../harness/servers/holdfast.ts';
import { TEST_FRONT } from '../../../harness/servers/front.ts';
import { until } from '../../../harness/patience.ts';
import { expect } from 'vitest';

/** The port of `up` itself, and those of its processes, which follow it. */
const NEIGHBOURS = 6;

/**
 * Returns a free port for `holdfast up` in `folder`, and records ports for its two shards. With etcd's default
 * ports, a concurrent test could take them between two runs.
 */
export async function planPorts(folder: string): Promise<number> {
  const ports = await freePorts(4);
  const shards = ['s0', 's1'].map((name, i) => ({ name, client: ports[2 * i], peer: ports[2 * i + 1] }));
  mkdirSync(join(folder, 'up'), { recursive: true, mode: 0o700 });
  writeFileSync(join(folder, 'up', 'up.json'), JSON.stringify({ shards }));
  for (;;) {
    const block = await freePorts(NEIGHBOURS);
    if (block.every((port, i) => port === block[0] + i)) return block[0];
  }
}

/**
 * Variables that a user's shell may export for other servers. `--full` must not apply them to its own
 * servers.
 */
const OWN_SERVERS = {
  AWS_REGION: 'eu-central-1',
  AWS_EC2_METADATA_DISABLED: 'true',
  PGSSLMODE: 'verify-full',
};

/** One run of `holdfast up`. */
export class Up {
  output = '';
  readonly child: ChildProcess;
  readonly ended: Promise<number | null>;

  constructor(folder: string, port: number, more: readonly string[] = []) {
    const main = join(ROOT, 'dist', 'cli', 'main.js');
    // The environment names the etcd and HAProxy that the setup found.
    const args = [main, 'up', '--port', String(port), '--data', 'up', ...more];
    const env = { ...process.env, ...OWN_SERVERS, HOLDFAST_FRONT: TEST_FRONT };
    this.child = spawn(process.execPath, args, { cwd: folder, env, stdio: ['ignore', 'pipe', 'pipe'] });
    for (const stream of [this.child.stdout!, this.child.stderr!]) {
      stream.setEncoding('utf8').on('data', (text: string) => (this.output += text));
    }
    this.ended = new Promise((resolve) => this.child.once('close', resolve));
  }

  async says(words: string): Promise<void> {
    await until(() => this.child.exitCode !== null || expect(this.output).toContain(words), {
      timeout: 100_000,
    });
    expect(this.output).toContain(words);
  }

  /** Returns the pid of the child whose command line contains `text`. */
  async childWith(text: string): Promise<number> {
    const { stdout } = await promisify(execFile)('ps', [
      '-A',
      '-ww',
      '-o',
      'ppid=',
      '-o',
      'pid=',
      '-o',
      'args=',
    ]);
    const rows = stdout
      .split('\n')
      .filter((row) => row.includes(text))
      .map((row) => row.trim().split(/\s+/, 2).map(Number));
    const own = rows.find(([parent]) => parent === this.child.pid);
    if (own === undefined) throw new Error(`holdfast up has no child with ${text}`);
    return own[1];
  }

  async stop(): Promise<number | null> {
    this.child.kill('SIGINT');
    return this.ended;
  }
}
