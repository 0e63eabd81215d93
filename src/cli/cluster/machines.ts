/** The machines of a cluster, as the command line names them: NAME=HOST. */
import { isIP } from 'node:net';
import { shown } from '../../platform/config/error.ts';
import { isHost, isLoopback, isWildcard, withoutBrackets } from '../../platform/config/urls/address.ts';
import { CommandError, Exit } from '../exit.ts';

export interface Machine {
  /** Also the name of its folder, and of its etcd member. */
  readonly name: string;
  /** As in a URL: in lower case, and with brackets around an IPv6 address. */
  readonly host: string;
}

export const PORTS = { holdfast: 7420, etcd: 2379, etcdPeers: 2380, etcdMetrics: 2381 } as const;

/** The folder beside the machines' folders that has the authorities' keys. */
export const AUTHORITY = 'authority';

/** An even number of etcd members survives no more failures than one member less. */
const COUNTS = [1, 3, 5];

const usage = (message: string): CommandError => new CommandError(Exit.usage, message);

export const urlOf = ({ host }: Machine, port: keyof typeof PORTS): string =>
  `https://${host}:${PORTS[port]}`;

export const hasAddress = ({ host }: Machine): boolean => isIP(withoutBrackets(host)) !== 0;

/** @throws CommandError */
export function parseMachine(text: string): Machine {
  const [name, given] = text.split(/=(.*)/s) as [string, string?];
  if (given === undefined)
    throw usage(`${shown(text)} is not a machine; allowed: NAME=HOST, such as m1=10.0.0.1`);
  if (!/^[a-z\d][a-z\d-]{0,31}$/.test(name) || name === AUTHORITY)
    throw usage(`a machine is named ${shown(name)}; allowed: 1–32 of a–z, 0–9 and -, except "${AUTHORITY}"`);
  const host = hostOf(given);
  if (host === undefined) {
    const allowed = 'the IP address or host name at which the other machines reach it, without a port';
    throw usage(`the host of ${name} is ${shown(given)}; allowed: ${allowed}`);
  }
  return { name, host };
}

/** Parses a further host for the certificates. @throws CommandError */
export function parseName(text: string): string {
  const host = hostOf(text);
  if (host !== undefined) return host;
  throw usage(
    `--name is ${shown(text)}; allowed: a host name or an IP address, without a port or a wildcard`,
  );
}

/** The value of MEMBERS in etcd.env, and of etcd's --initial-cluster: NAME=URL,NAME=URL. */
export function membersText(members: readonly Machine[]): string {
  return members.map((one) => `${one.name}=${urlOf(one, 'etcdPeers')}`).join(',');
}

/** Returns no members unless the text has the form that `membersText` writes. */
export function parseMembers(text: string): Machine[] {
  const members = [...text.matchAll(/([^,=]+)=https:\/\/([^,]+):\d+/g)].map(([, name, host]) => ({
    name,
    host,
  }));
  return membersText(members) === text ? members : [];
}

function hostOf(text: string): string | undefined {
  const isIPv6 = isIP(withoutBrackets(text)) === 6;
  const host = URL.parse(`https://${isIPv6 ? `[${withoutBrackets(text)}]` : text}`)?.hostname;
  // Certificates have no form for an IPv4 address that is mapped into IPv6.
  if (host === undefined || !isHost(text) || isWildcard(host) || host.startsWith('[::ffff:'))
    return undefined;
  // A URL reads a name such as 0x7f as an IPv4 address.
  return isIPv6 || host === text.toLowerCase() ? host : undefined;
}

/** @throws CommandError if these machines can't form a cluster */
export function checkMachines(members: readonly Machine[], added: readonly Machine[]): void {
  if (!COUNTS.includes(members.length))
    throw usage(
      `a cluster begins with one, three or five machines, not ${members.length}, because etcd needs a majority. holdfast cluster add adds further ones`,
    );
  const machines = [...members, ...added];
  for (const field of ['name', 'host'] as const) {
    const twice = machines.find((one, i) => machines.findIndex((other) => other[field] === one[field]) !== i);
    if (twice !== undefined) throw usage(`two machines have the ${field} ${twice[field]}`);
  }
  const local = machines.filter(({ host }) => isLoopback(host));
  if (local.length > 0 && local.length < machines.length)
    throw usage(`the other machines can't reach ${local[0].name} at the loopback address ${local[0].host}`);
}
