/**
 * Hosts in network namespaces. Each has one cable, to a router that is a namespace too, and no route leads out.
 * This process is the clients' host. It must be the first of a sandbox (sandbox.ts), which ends with it.
 */
import { type ChildProcess, execFile, spawn } from 'node:child_process';
import { closeSync, openSync } from 'node:fs';
import { promisify } from 'node:util';
import { provideTool } from '../servers/programs/table.ts';

export const CLIENTS = 100;
const ROUTER = 254;

export const addressOf = (host: number): string => `10.0.0.${host}`;
export const ipv6Of = (host: number): string => `fd00:${host}::1`;

export class Hosts {
  private readonly ip: string;
  private readonly nft: string;

  private constructor(ip: string, nft: string) {
    this.ip = ip;
    this.nft = nft;
  }

  static async create(): Promise<Hosts> {
    if (process.pid !== 1)
      throw new Error("this changes the machine's network: use npx vitest run test/e2e/network");
    const hosts = new Hosts((await provideTool('ip')).path, (await provideTool('nft')).path);
    await hosts.shell(`mount -t tmpfs tmpfs /run
      ip netns add router
      ip -n router link set lo up
      ip -n router route add blackhole default
      ip netns exec router sh -c 'echo 1 >/proc/sys/net/ipv4/ip_forward'
      nft 'add table ip test; add chain ip test faults { type filter hook forward priority 0; }'
      ip netns attach h${CLIENTS} 1`);
    await hosts.plugIn(CLIENTS);
    return hosts;
  }

  /** The host gets a new network stack, which knows no earlier connection. */
  async powerOn(host: number): Promise<void> {
    await this.shell(`ip netns add h${host}`);
    await this.plugIn(host);
  }

  /** The cable goes first, so that no peer gets a FIN or RST. */
  powerOff(host: number): Promise<void> {
    return this.shell(`ip -n router link del h${host}
      while pids=$(ip netns pids h${host}); [[ $pids ]]; do kill -KILL $pids || true; done
      ip netns del h${host}`);
  }

  run(host: number, command: readonly string[], logFile: string): ChildProcess {
    const log = openSync(logFile, 'a');
    // In a session of its own, each program gets its own share of a busy machine.
    const args = ['netns', 'exec', `h${host}`, ...command];
    const program = spawn(this.ip, args, { detached: true, stdio: ['ignore', log, log] });
    closeSync(log);
    return program;
  }

  /** Returns the output, once the command has succeeded. */
  async call(host: number, command: readonly string[]): Promise<string> {
    return (await promisify(execFile)(this.ip, ['netns', 'exec', `h${host}`, ...command])).stdout;
  }

  /** Gives each host an IPv6 address besides its IPv4 address, and this process too. */
  async addIPv6(hosts: readonly number[]): Promise<void> {
    await this.shell("ip netns exec router sh -c 'echo 1 >/proc/sys/net/ipv6/conf/all/forwarding'");
    for (const host of [...hosts, CLIENTS]) {
      await this.shell(`ip -n router address add fd00:${host}::${ROUTER}/64 dev h${host} nodad
        ip -n h${host} address add ${ipv6Of(host)}/64 dev eth0 nodad
        ip -n h${host} -6 route add default via fd00:${host}::${ROUTER}`);
    }
  }

  /** Replaces the router's nftables rules. */
  filter(rules: readonly string[]): Promise<void> {
    const commands = [
      'flush chain ip test faults',
      ...rules.map((rule) => `add rule ip test faults ${rule}`),
    ];
    return this.shell(`nft '${commands.join('; ')}'`);
  }

  private plugIn(host: number): Promise<void> {
    const [own, router] = [host, ROUTER].map(addressOf);
    return this.shell(`ip -n router link add h${host} type veth peer name eth0 netns h${host}
      ip -n router address add ${router} peer ${own} dev h${host}
      ip -n router link set h${host} up
      ip -n h${host} address add ${own} peer ${router} dev eth0
      ip -n h${host} link set lo up
      ip -n h${host} link set eth0 up
      ip -n h${host} route add default via ${router}`);
  }

  private async shell(script: string): Promise<void> {
    const commands = 'ip() { command "$IP" "$@"; }; nft() { ip netns exec router "$NFT" "$@"; }';
    const env = { ...process.env, IP: this.ip, NFT: this.nft };
    await promisify(execFile)('bash', ['-ec', `${commands}\n${script}`], { env });
  }
}
