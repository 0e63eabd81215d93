/**
 * A network namespace that is connected to the host by a veth pair.
 *
 *   absent ─ make ─► present ─ remove, or exit of this process ─► absent
 *
 * Needs root and `ip` (package iproute2).
 */
import { execFileSync } from 'node:child_process';

/** The range reserved for network benchmarks (RFC 2544). Each namespace of a process gets a /30. */
const NETWORK = '198.18';

/** Set in the environment of a process that has left the machine's network. */
const ISOLATED = 'HOLDFAST_BENCH_ISOLATED';

const made = new Set<Namespace>();
let count = 0;

process.on('exit', () => {
  for (const namespace of made) namespace.remove();
});

/**
 * Restarts this program in a network without a default route, and returns only there. In the machine's own, a late
 * packet for a namespace that has been removed would be sent to the router. Download everything first.
 */
export function isolateProcess(): void {
  if (process.env[ISOLATED] === undefined) {
    const command = ['env', 'unshare', '--net', process.execPath, ...process.argv.slice(1)];
    process.execve!('/usr/bin/env', command, { ...process.env, [ISOLATED]: '1' });
  }
  run('ip link set lo up');
}

export class Namespace {
  readonly name: string;
  /** The address inside the namespace. */
  readonly address: string;
  private readonly outside: string;
  private readonly inside: string;

  private constructor(number: number) {
    this.name = `holdfast-${process.pid}-${number}`;
    // Interface names have at most 15 characters.
    this.outside = `hf${process.pid}o${number}`;
    this.inside = `hf${process.pid}i${number}`;
    this.address = `${NETWORK}.${process.pid % 256}.${4 * number + 2}`;
  }

  /** Throws an Error that contains the output of `ip`. */
  static make(): Namespace {
    const namespace = new Namespace(count++ % 60);
    made.add(namespace);
    try {
      namespace.create();
    } catch (error) {
      namespace.remove();
      throw error;
    }
    return namespace;
  }

  /** The command prefix that runs a program inside the namespace. */
  get command(): readonly string[] {
    return ['ip', 'netns', 'exec', this.name];
  }

  /** Stop the programs inside first: they would keep the namespace alive but unreachable. */
  remove(): void {
    if (!made.delete(this)) return;
    for (const command of [`ip link del ${this.outside}`, `ip netns del ${this.name}`]) {
      try {
        run(command);
      } catch {
        // It was never created, or it was deleted together with the other end of the pair.
      }
    }
  }

  private create(): void {
    const gateway = this.address.replace(/\d+$/, (last) => String(Number(last) - 1));
    run(`ip netns add ${this.name}`);
    run(`ip link add ${this.outside} type veth peer name ${this.inside}`);
    run(`ip link set ${this.inside} netns ${this.name}`);
    run(`ip addr add ${gateway}/30 dev ${this.outside}`);
    run(`ip link set ${this.outside} up`);
    this.runInside(`ip addr add ${this.address}/30 dev ${this.inside}`);
    this.runInside(`ip link set ${this.inside} up`);
    this.runInside('ip link set lo up');
  }

  private runInside(command: string): void {
    run([...this.command, command].join(' '));
  }
}

function run(command: string): void {
  const [program, ...args] = command.split(' ');
  try {
    execFileSync(program, args, { stdio: ['ignore', 'ignore', 'pipe'], timeout: 10_000 });
  } catch (error) {
    const { stderr, message } = error as Error & { stderr?: Buffer };
    throw new Error(`${command}: ${stderr?.toString().trim() || message}`, { cause: error });
  }
}
