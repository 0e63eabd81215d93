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

export const PORTS = { holdfast: 7420, etcd: 2379, etcdPeers: 2380 } as const;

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
export function checkMachines(machines: readonly Machine[]): void {
  if (!COUNTS.includes(machines.length))
    throw usage(
      `a cluster has one, three or five machines, not ${machines.length}, because etcd needs a majority`,
    );
  for (const field of ['name', 'host'] as const) {
    const twice = machines.find((one, i) => machines.findIndex((other) => other[field] === one[field]) !== i);
    if (twice !== undefined) throw usage(`two machines have the ${field} ${twice[field]}`);
  }
  const local = machines.filter(({ host }) => isLoopback(host));
  if (local.length > 0 && local.length < machines.length)
    throw usage(`the other machines can't reach ${local[0].name} at the loopback address ${local[0].host}`);
}
