/**
 * Three regions on one machine: network namespaces, connected by links with the delays of real regions.
 * Each end of a link is a tap device on a VDE switch, and the runner's relay carries the packets between them.
 *
 *   link: up ─ cut: packets are silently dropped ─► cut ─ heal ─► up
 *
 * Healing takes a moment, because it starts a relay. For faults with exact times, a running relay drops packets.
 *
 * Needs root, `ip` (package iproute2) and /dev/net/tun. Debian's package vde2 is unpacked once
 * into the cache.
 */
import { type ChildProcess, execFile, execFileSync } from 'node:child_process';
import { once } from 'node:events';
import { closeSync, existsSync, openSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { promisify } from 'node:util';
import { Child } from '../../../src/cli/dev/servers/children.ts';
import { unpackPackage } from '../../../src/cli/dev/programs/debian-package.ts';
import { cacheFolder, printToStderr } from '../../../src/cli/dev/programs/provide.ts';
import { Namespace } from './namespace.ts';
import { startRelay } from '../../system/delay.ts';
import type { RelayChange } from '../../system/relay.ts';
import { pause } from '../../../harness/servers/holdfast.ts';
import { median } from '../../../loadtest/results/statistics.ts';
import { until } from '../../../harness/patience.ts';

export const REGIONS = ['us-east', 'us-west', 'eu-west'] as const;
export type Region = (typeof REGIONS)[number];

/** Round trips in ms. */
const DISTANCES: readonly (readonly [Region, Region, number])[] = [
  ['us-east', 'us-west', 65],
  ['us-east', 'eu-west', 75],
  ['us-west', 'eu-west', 140],
];

const STOP_MS = 1_000;
/** A script that times a few connections to the etcd of another region. */
const PROBE = `
  const times = [];
  const next = () => {
    const from = performance.now();
    const socket = require('node:net').connect(2379, process.argv[1], () => {
      times.push(performance.now() - from);
      socket.destroy();
      if (times.length < 15) next();
      else process.stdout.write(JSON.stringify(times));
    });
  };
  next();`;
const READY_MS = 5_000;

/** The address at which other regions reach a region, from the range reserved for benchmarks. */
export function addressOf(region: Region): string {
  return `198.19.${REGIONS.indexOf(region) + 1}.1`;
}

export function roundTripMs(one: Region, other: Region): number {
  return DISTANCES.find((line) => line.includes(one) && line.includes(other) && one !== other)?.[2] ?? 0;
}

/** Returns what this machine lacks to build the network, or undefined. */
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
  /** The delay process of each link, keyed like "us-east us-west". A cut link has none. */
  private readonly lines = new Map<string, ChildProcess>();
  /** When the oldest cut that is not healed began. */
  private cutAt: number | undefined;
  /**
   * When all TCP connections work again after the last cut. TCP doubles the delay between retransmissions,
   * so a connection can stay stalled for as long again as the cut lasted.
   */
  recoveredAt = 0;

  private constructor(folder: string, programs: string) {
    this.folder = folder;
    this.programs = programs;
  }

  /** @param folder holds the sockets of the links */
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

  /** The address at which the host reaches a region without delay, even while it is cut off. */
  nearAddress(region: Region): string {
    return this.namespaces.get(region)!.address;
  }

  /** The command prefix that runs a program inside a region. */
  inside(region: Region): readonly string[] {
    return this.namespaces.get(region)!.command;
  }

  run(region: Region, command: string): void {
    const [program, ...args] = [...this.inside(region), ...command.split(' ')];
    execFileSync(program, args, { stdio: 'ignore', timeout: 10_000 });
  }

  /** Separates a region from both others. */
  async cut(region: Region): Promise<void> {
    this.cutAt ??= performance.now();
    const lines = [...this.lines].filter(([key]) => key.split(' ').includes(region));
    for (const [key] of lines) this.lines.delete(key);
    await Promise.all(lines.flatMap(([, child]) => (child.kill('SIGKILL') ? once(child, 'exit') : [])));
  }

  /** Drops the share of the packets that `lossOf` returns for each direction of each link, for `ms`. */
  async disturb(lossOf: (from: Region, to: Region) => number, ms: number): Promise<void> {
    const set = (of: typeof lossOf): void => {
      for (const [one, other] of DISTANCES) {
        const change: RelayChange = { losses: [of(one, other), of(other, one)] };
        this.lines.get(`${one} ${other}`)!.send(change);
      }
    };
    set(lossOf);
    await pause(ms);
    set(() => 0);
  }

  /** Reconnects all regions. */
  heal(): void {
    const now = performance.now();
    this.recoveredAt = Math.max(this.recoveredAt, now + (now - (this.cutAt ?? now)));
    this.cutAt = undefined;
    for (const [one, other, ms] of DISTANCES) {
      const key = `${one} ${other}`;
      if (this.lines.has(key)) continue;
      const plug = join(this.programs, 'usr/bin/vde_plug');
      const commands = [this.socket(one, other), this.socket(other, one)].map((socket) => [plug, socket]);
      this.lines.set(key, startRelay({ roundTripMs: ms, commands }, this.env));
    }
  }

  /** The median time of a connection between two regions, which is one round trip, in ms. */
  async measure(from: Region, to: Region): Promise<number> {
    const [command, ...args] = [...this.inside(from), process.execPath, '-e', PROBE, addressOf(to)];
    const { stdout } = await promisify(execFile)(command, args);
    return median(JSON.parse(stdout) as number[]);
  }

  async stop(): Promise<void> {
    for (const line of this.lines.values()) line.kill();
    await Promise.all(this.switches.map((child) => child.stop(STOP_MS)));
    for (const namespace of this.namespaces.values()) namespace.remove();
  }

  /** Creates the end of the link to `other` inside `region`. */
  private async plug(region: Region, other: Region): Promise<void> {
    const device = `to-${other}`;
    const socket = this.socket(region, other);
    const program = join(this.programs, 'usr/bin/vde_switch');
    const [command, ...args] = [...this.inside(region), program, '-s', socket, '-tap', device];
    // The VDE programs exit when their standard input closes, so they never outlive this process.
    this.switches.push(new Child({ command, args, env: this.env, stdio: ['pipe', 'ignore', 'ignore'] }));
    await until(() => existsSync(join(socket, 'ctl')), { timeout: READY_MS }).catch(() => {
      throw new Error(`vde_switch did not create ${device}; is /dev/net/tun available?`);
    });
    this.run(region, `ip link set ${device} up`);
    this.run(region, `ip route add ${addressOf(other)}/32 dev ${device} src ${addressOf(region)}`);
  }

  private socket(region: Region, other: Region): string {
    return join(this.folder, `${region}-${other}`);
  }

  private get env(): NodeJS.ProcessEnv {
    const platform = `${process.arch === 'arm64' ? 'aarch64' : 'x86_64'}-linux-gnu`;
    return { ...process.env, LD_LIBRARY_PATH: join(this.programs, 'usr/lib', platform) };
  }
}

/** Returns the folder that the packages were unpacked into. */
export async function provideVde(): Promise<string> {
  const target = join(cacheFolder('vde2'), 'vde_switch');
  if (!existsSync(target)) {
    await unpackPackage({ name: 'vde2', program: 'usr/bin/vde_switch', target }, printToStderr);
  }
  return join(dirname(target), 'root');
}
