/**
 * Three regions on one machine: network namespaces, joined by lines that are as slow as
 * those between real regions. `vde-wirefilter` delays the packets, because not every
 * kernel has netem.
 *
 *   line: up ─ cut: packets vanish, nobody is told ─► cut ─ heal ─► up
 *
 * Needs root, `ip` (package iproute2) and /dev/net/tun. Debian's package vde2 is unpacked once
 * into the cache.
 */
import { execFile, execFileSync } from 'node:child_process';
import { closeSync, existsSync, openSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { promisify } from 'node:util';
import { Child } from '../../src/cli/dev/servers/children.ts';
import { unpackPackage } from '../../src/cli/dev/programs/debian-package.ts';
import { cacheFolder, sayOnStderr } from '../../src/cli/dev/programs/provide.ts';
import { Namespace } from '../scale/measure/namespace.ts';

export const REGIONS = ['us-east', 'us-west', 'eu-west'] as const;
export type Region = (typeof REGIONS)[number];

/** Round trips in ms. */
const DISTANCES: readonly (readonly [Region, Region, number])[] = [
  ['us-east', 'us-west', 65],
  ['us-east', 'eu-west', 75],
  ['us-west', 'eu-west', 140],
];

const STOP_MS = 1_000;
/** Connects to the etcd of another region a few times. */
const PROBE = `
  const times = [];
  const next = () => {
    const from = performance.now();
    const socket = require('node:net').connect(2379, process.argv[1], () => {
      times.push(performance.now() - from);
      socket.destroy();
      if (times.length < 15) next();
      else process.stdout.write(String(times.sort((a, b) => a - b)[7]));
    });
  };
  next();`;
const READY_MS = 5_000;

/** Of a region, as the other regions see it: a part of the network that is set aside for benchmarks. */
export function addressOf(region: Region): string {
  return `198.19.${REGIONS.indexOf(region) + 1}.1`;
}

export function roundTripMs(one: Region, other: Region): number {
  return DISTANCES.find((line) => line.includes(one) && line.includes(other) && one !== other)?.[2] ?? 0;
}

/** Says what this machine lacks for such a network, or undefined. */
export function missing(): string | undefined {
  if (process.getuid?.() !== 0) return 'root';
  try {
    // Containers may have the file and still not be allowed to use it.
    closeSync(openSync('/dev/net/tun', 'r+'));
    Namespace.make().remove();
    return undefined;
  } catch (error) {
    return String(error);
  }
}

export class Network {
  private readonly folder: string;
  private readonly programs: string;
  private readonly namespaces = new Map<Region, Namespace>();
  private readonly switches: Child[] = [];
  /** By "us-east us-west". A line that is cut has no process. */
  private readonly lines = new Map<string, Child>();

  private constructor(folder: string, programs: string) {
    this.folder = folder;
    this.programs = programs;
  }

  /** @param folder for the sockets of the lines */
  static async make(folder: string): Promise<Network> {
    const network = new Network(folder, await provideVde());
    for (const region of REGIONS) {
      network.namespaces.set(region, Namespace.make());
      network.run(region, `ip addr add ${addressOf(region)}/32 dev lo`);
    }
    for (const [one, other] of DISTANCES) {
      await network.plug(one, other);
      await network.plug(other, one);
    }
    network.heal();
    return network;
  }

  /** Where this machine reaches a region at once, whatever is cut. */
  nearAddress(region: Region): string {
    return this.namespaces.get(region)!.address;
  }

  /** The command that runs another one in a region. */
  inside(region: Region): readonly string[] {
    return this.namespaces.get(region)!.command;
  }

  run(region: Region, command: string): void {
    const [program, ...args] = [...this.inside(region), ...command.split(' ')];
    execFileSync(program, args, { stdio: 'ignore', timeout: 10_000 });
  }

  /** Separates a region from both others. */
  async cut(region: Region): Promise<void> {
    const lines = [...this.lines].filter(([key]) => key.split(' ').includes(region));
    for (const [key, child] of lines) {
      this.lines.delete(key);
      await child.stop(STOP_MS, 'SIGKILL');
    }
  }

  /** Joins all regions again. */
  heal(): void {
    for (const [one, other, ms] of DISTANCES) {
      const key = `${one} ${other}`;
      if (this.lines.has(key)) continue;
      const ends = `${this.socket(one, other)}:${this.socket(other, one)}`;
      this.lines.set(key, this.start(['wirefilter', '-v', ends, '-d', String(ms / 2)]));
    }
  }

  /** The median time of a connection between two regions, which is one round trip, in ms. */
  async measure(from: Region, to: Region): Promise<number> {
    const [command, ...args] = [...this.inside(from), process.execPath, '-e', PROBE, addressOf(to)];
    const { stdout } = await promisify(execFile)(command, args);
    return Number(stdout);
  }

  async stop(): Promise<void> {
    const all = [...this.lines.values(), ...this.switches];
    await Promise.all(all.map((child) => child.stop(STOP_MS)));
    for (const namespace of this.namespaces.values()) namespace.remove();
  }

  /** Gives `region` its end of the line to `other`. */
  private async plug(region: Region, other: Region): Promise<void> {
    const device = `to-${other}`;
    const socket = this.socket(region, other);
    const { command } = this.namespaces.get(region)!;
    this.switches.push(this.start(['vde_switch', '-s', socket, '-tap', device], command));
    const until = Date.now() + READY_MS;
    while (!existsSync(join(socket, 'ctl'))) {
      if (Date.now() > until) throw new Error(`vde_switch made no device ${device}: is there /dev/net/tun?`);
      await new Promise((resolve) => setTimeout(resolve, 10));
    }
    this.run(region, `ip link set ${device} up`);
    this.run(region, `ip route add ${addressOf(other)}/32 dev ${device} src ${addressOf(region)}`);
  }

  private socket(region: Region, other: Region): string {
    return join(this.folder, `${region}-${other}`);
  }

  /** These programs end when their standard input does, so they never outlive this process. */
  private start([name, ...args]: readonly string[], prefix: readonly string[] = []): Child {
    const [command, ...rest] = [...prefix, join(this.programs, 'usr/bin', name), ...args];
    const libraries = join(
      this.programs,
      'usr/lib',
      `${process.arch === 'arm64' ? 'aarch64' : 'x86_64'}-linux-gnu`,
    );
    const env = { ...process.env, LD_LIBRARY_PATH: libraries };
    return new Child({ command, args: rest, env, stdio: ['pipe', 'ignore', 'ignore'] });
  }
}

/** Returns the folder that the packages were unpacked into. */
async function provideVde(): Promise<string> {
  const target = join(cacheFolder('vde2'), 'vde_switch');
  if (!existsSync(target)) {
    await unpackPackage({ name: 'vde2', program: 'usr/bin/vde_switch', target }, sayOnStderr);
  }
  return join(dirname(target), 'root');
}
