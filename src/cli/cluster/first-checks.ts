/** Checks that a machine can join the cluster, before its first installation. */
import { lookup } from 'node:dns/promises';
import { once } from 'node:events';
import { existsSync, readdirSync } from 'node:fs';
import { createServer } from 'node:net';
import { join } from 'node:path';
import { withoutBrackets } from '../../platform/config/urls/address.ts';
import { askMembers } from './etcd-members.ts';
import { FILES } from './machine-files.ts';
import type { MachineFolder } from './machine-folder.ts';
import { PORTS, urlOf } from './machines.ts';
import { unavailable } from './system.ts';
import { DATA_FOLDERS, listenerOf } from './units.ts';
import { variablesIn } from './variables.ts';

const GUIDE = '"Replacing a machine" in docs/operating/deploy.md';

/** @throws CommandError */
export async function checkNewMachine(folder: MachineFolder): Promise<void> {
  await checkAddress(folder);
  await checkPorts(folder);
  for (const path of Object.values(DATA_FOLDERS)) {
    // A disk of its own has this folder from the start.
    if (existsSync(path) && readdirSync(path).some((name) => name !== 'lost+found'))
      throw unavailable(
        `${path} has the data of an earlier installation. If no client relies on its locks, move it away`,
      );
  }
  if (folder.isMember) await checkNewMember(folder);
}

/**
 * A member that has run before would vote without knowing what it has acknowledged.
 *
 * @throws CommandError
 */
export async function checkNewMember(folder: MachineFolder): Promise<void> {
  const { name, members, isReplacement } = folder;
  const views = await askMembers(
    folder,
    members.filter((one) => one.name !== name),
  );
  const entries = views
    .flatMap((view) => view.members)
    .filter(({ peerURLs }) => peerURLs.includes(urlOf(folder, 'etcdPeers')));
  if (entries.some(({ clientURLs }) => clientURLs !== undefined))
    throw unavailable(
      `the cluster's etcd already has a member ${name}, whose data is not on this machine. Follow ${GUIDE}`,
    );
  // The members of a new cluster don't respond yet, so only a replacement can require an entry.
  if (isReplacement && entries.length === 0)
    throw unavailable(
      views.length === 0
        ? `no other member of etcd responds on port ${PORTS.etcd}, so the replacement has nothing to join`
        : `the cluster's etcd does not expect ${name} yet. Run etcdctl member add, as in ${GUIDE}`,
    );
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

async function checkPorts(folder: MachineFolder): Promise<void> {
  const { LISTEN = folder.host, ETCD_LISTEN_METRICS_URLS } = variablesIn(join(folder.path, FILES.etcdEnv));
  const etcdPorts = [
    PORTS.etcd,
    PORTS.etcdPeers,
    ...(ETCD_LISTEN_METRICS_URLS === undefined ? [PORTS.etcdMetrics] : []),
  ];
  const etcdAdvice = "If Debian's etcd has it, run systemctl disable --now etcd";
  const listeners = [
    ...(folder.isMember ? etcdPorts : []).map((port) => ({ host: LISTEN, port, advice: etcdAdvice })),
    { ...listenerOf(folder), advice: 'If Holdfast already runs here, stop it first' },
  ];
  for (const { host, port, advice } of listeners) {
    const code = await tryListening(host, port);
    if (code === 'EADDRINUSE') throw unavailable(`port ${port} is in use. ${advice}`);
    if (code !== undefined) {
      const fix = `Change LISTEN in ${FILES.etcdEnv} and HOLDFAST_HOST in ${FILES.holdfastEnv}; a kernel without IPv6 needs 0.0.0.0`;
      throw unavailable(`this machine can't listen on ${host}: ${code}. ${fix}`);
    }
  }
}
