/** Checks that a machine can become a member, before its first installation. */
import { lookup } from 'node:dns/promises';
import { once } from 'node:events';
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import type { IncomingMessage } from 'node:http';
import { request } from 'node:https';
import { createServer } from 'node:net';
import { join } from 'node:path';
import { json } from 'node:stream/consumers';
import { withoutBrackets } from '../../platform/config/urls/address.ts';
import { CommandError, Exit } from '../exit.ts';
import { FILES } from './machine-files.ts';
import { type MachineFolder, variablesIn } from './machine-folder.ts';
import { PORTS, urlOf } from './machines.ts';
import { DATA_FOLDERS } from './system.ts';

/** A member without a quorum accepts connections, but doesn't respond. */
const MEMBER_LIST_MS = 3_000;

interface EtcdMember {
  readonly peerURLs: readonly string[];
  /** A member publishes these when it first runs. */
  readonly clientURLs?: readonly string[];
}

const unavailable = (message: string): CommandError => new CommandError(Exit.unavailable, message);

/** @throws CommandError */
export async function checkNewMachine(folder: MachineFolder): Promise<void> {
  await checkAddress(folder);
  await checkPorts(folder);
  for (const path of DATA_FOLDERS) {
    // A disk of its own has this folder from the start.
    if (existsSync(path) && readdirSync(path).some((name) => name !== 'lost+found'))
      throw unavailable(
        `${path} has the data of an earlier installation. If no client relies on its locks, move it away`,
      );
  }
  if (await hasRunBefore(folder)) {
    // With an empty disk, the member would vote without knowing what it has acknowledged.
    throw unavailable(
      `the cluster's etcd already has a member ${folder.name}, whose data is not on this machine. Follow "Replacing a machine" in docs/operating/deploy.md`,
    );
  }
}

/** Returns the code of the error, if there is one. */
async function tryListening(host: string, port: number): Promise<string | undefined> {
  const server = createServer((socket) => socket.destroy()).listen(port, withoutBrackets(host));
  try {
    await once(server, 'listening');
    await once(server.close(), 'close');
    return undefined;
  } catch (error) {
    return (error as NodeJS.ErrnoException).code;
  }
}

async function checkAddress({ name, host, path }: MachineFolder): Promise<void> {
  const found = await lookup(withoutBrackets(host), { all: true }).catch((error: NodeJS.ErrnoException) => {
    throw unavailable(`this machine can't resolve ${host}, the host of ${name}: ${error.code}`);
  });
  for (const { address } of found) if ((await tryListening(address, 0)) === undefined) return;
  const addresses = found.map(({ address }) => address).join(', ');
  throw unavailable(
    `${path} is for ${name} at ${addresses === withoutBrackets(host) ? host : `${host} (${addresses})`}, which is not an address of this machine. ` +
      'Is it the folder of another one? Behind NAT, use a host name, and give it the local address in /etc/hosts',
  );
}

async function checkPorts({ path, host }: MachineFolder): Promise<void> {
  const etcdHost = variablesIn(path, FILES.etcdEnv)['LISTEN'] ?? host;
  const { HOLDFAST_HOST = host, HOLDFAST_PORT = PORTS.holdfast } = variablesIn(path, FILES.holdfastEnv);
  const etcdAdvice = "If Debian's etcd has it, run systemctl disable --now etcd";
  for (const [address, port, advice] of [
    [etcdHost, PORTS.etcd, etcdAdvice],
    [etcdHost, PORTS.etcdPeers, etcdAdvice],
    [HOLDFAST_HOST, Number(HOLDFAST_PORT), 'If Holdfast already runs here, stop it first'],
  ] as const) {
    const code = await tryListening(address, port);
    if (code === 'EADDRINUSE') throw unavailable(`port ${port} is in use. ${advice}`);
    if (code !== undefined) {
      const fix = `Change LISTEN in ${FILES.etcdEnv} and HOLDFAST_HOST in ${FILES.holdfastEnv}; a kernel without IPv6 needs 0.0.0.0`;
      throw unavailable(`this machine can't listen on ${address}: ${code}. ${fix}`);
    }
  }
}

/** Asks the other members. Those of a new cluster don't respond yet. */
async function hasRunBefore(folder: MachineFolder): Promise<boolean> {
  const own = urlOf(folder, 'etcdPeers');
  const others = folder.members.match(/(?<==)https:[^,]+/g)?.filter((url) => url !== own) ?? [];
  const lists = await Promise.all(others.map((url) => membersAt(url, folder).catch(() => [])));
  return lists.flat().some(({ peerURLs, clientURLs }) => peerURLs.includes(own) && clientURLs !== undefined);
}

async function membersAt(peerUrl: string, { path, etcdCa }: MachineFolder): Promise<EtcdMember[]> {
  const pem = readFileSync(join(path, FILES.etcd));
  const call = request(new URL('/v3/cluster/member/list', peerUrl), {
    method: 'POST',
    port: PORTS.etcd,
    agent: false,
    ca: etcdCa.toString(),
    cert: pem,
    key: pem,
    signal: AbortSignal.timeout(MEMBER_LIST_MS),
  });
  const [response] = (await once(call.end('{}'), 'response')) as [IncomingMessage];
  return ((await json(response)) as { members?: EtcdMember[] }).members ?? [];
}
