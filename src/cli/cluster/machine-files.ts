/**
 * The files of one machine, which `holdfast cluster install` copies to /etc/holdfast.
 *
 * A cluster has two authorities. Clients trust one, which signs only Holdfast's server certificates. etcd trusts
 * only the other, so neither a client nor the holder of a server certificate can reach etcd or pose as a member.
 *
 * A certificate shares a file with its key. etcd reads both for each new connection, and one rename replaces them
 * together.
 */
import { Document } from 'yaml';
import { withoutBrackets } from '../../platform/config/urls/address.ts';
import { LIMITS } from '../../platform/limits.ts';
import { type Credentials, issue, type Subject, type Validity } from '../authority.ts';
import { hasAddress, type Machine, membersText, PORTS, urlOf } from './machines.ts';
import { allMachines, type Cluster, type Member } from './record.ts';
import type { Variables } from './variables.ts';

export const SETTINGS_FOLDER = '/etc/holdfast';
/** The shard that the machines' etcd stores. */
export const SHARD = 's0';
/** In every server certificate, because nginx verifies one name for all servers of an upstream. */
const SHARED_NAME = 'holdfast';

export const FILES = {
  holdfastEnv: 'holdfast.env',
  etcdEnv: 'etcd.env',
  shards: 'shards.yaml',
  keys: 'keys.yaml',
  clusterKey: 'cluster-key',
  ca: 'ca.crt',
  server: 'server.pem',
  etcdCa: 'etcd-ca.crt',
  etcd: 'etcd.pem',
} as const;

/** The contents of files, by name. */
export type Files = Readonly<Record<string, string>>;

export const installed = (name: string): string => `${SETTINGS_FOLDER}/${name}`;

/** Returns undefined for a machine that runs only Holdfast. */
const memberOf = ({ machines }: Cluster, { name }: Machine): Member | undefined =>
  machines.find((one) => one.name === name);

/** Creates new keys. */
export async function certificatesOf(cluster: Cluster, machine: Machine, validity: Validity): Promise<Files> {
  const pem = async (authority: Credentials, hosts: string[], usages: Subject['usages']): Promise<string> => {
    const subject = { name: machine.name, hosts: [...new Set(hosts.map(withoutBrackets))], usages };
    const { cert, key } = await issue(authority, subject, validity);
    return cert + key;
  };
  const { authorities, names } = cluster;
  return {
    [FILES.server]: await pem(authorities.server, [machine.host, SHARED_NAME, ...names], ['serverAuth']),
    [FILES.etcd]: await pem(
      authorities.etcd,
      [machine.host],
      memberOf(cluster, machine) ? ['serverAuth', 'clientAuth'] : ['clientAuth'],
    ),
  };
}

/** The files that all machines share, except the API keys. */
export function sharedFilesOf({ machines, clusterKey, authorities }: Cluster): Files {
  const shard = {
    name: SHARD,
    engine: 'etcd',
    endpoints: machines.map((one) => urlOf(one, 'etcd')),
    tls: { ca: FILES.etcdCa, cert: FILES.etcd, key: FILES.etcd },
  };
  return {
    [FILES.shards]: new Document({ slots: LIMITS.slots, shards: [shard] }).toString(),
    [FILES.clusterKey]: `${clusterKey}\n`,
    [FILES.ca]: authorities.server.cert,
    [FILES.etcdCa]: authorities.etcd.cert,
  };
}

/** The variables of a machine, by file. */
export function variablesOf(cluster: Cluster, machine: Machine): Readonly<Record<string, Variables>> {
  return {
    [FILES.holdfastEnv]: holdfastVariables(cluster, machine),
    [FILES.etcdEnv]: etcdVariables(cluster, machine),
  };
}

/** What a replacement's etcd.env has, and a founder's lacks. */
export function joiningVariables(generation: number): Variables {
  return { ETCD_INITIAL_CLUSTER_STATE: 'existing', GENERATION: String(generation) };
}

/** A machine with a host name listens on all addresses: etcd accepts no name, and Debian maps it to 127.0.1.1. */
const listenHostOf = (machine: Machine): string => (hasAddress(machine) ? machine.host : '[::]');

function holdfastVariables(cluster: Cluster, machine: Machine): Variables {
  const isFounder = memberOf(cluster, machine)?.isReplacement === false;
  return {
    HOLDFAST_HOST: withoutBrackets(listenHostOf(machine)),
    HOLDFAST_ADVERTISE: `${machine.host}:${PORTS.holdfast}`,
    HOLDFAST_SHARDS: installed(FILES.shards),
    HOLDFAST_KEYS: installed(FILES.keys),
    HOLDFAST_CLUSTER_KEY: installed(FILES.clusterKey),
    HOLDFAST_TLS_CERT: installed(FILES.server),
    HOLDFAST_TLS_KEY: installed(FILES.server),
    HOLDFAST_EXPECT_OWNERS: String(allMachines(cluster).length),
    ...(!isFounder && { HOLDFAST_JOIN_ONLY: 'on' }),
  };
}

/** A machine without a member has this file too, for `holdfast cluster` and etcdctl. Its NAME is not in MEMBERS. */
function etcdVariables(cluster: Cluster, machine: Machine): Variables {
  const member = memberOf(cluster, machine);
  return {
    NAME: machine.name,
    ADDRESS: machine.host,
    MEMBERS: membersText(cluster.machines),
    ...(member && memberVariables(member)),
    ETCDCTL_CACERT: installed(FILES.etcdCa),
    ETCDCTL_CERT: installed(FILES.etcd),
    ETCDCTL_KEY: installed(FILES.etcd),
  };
}

function memberVariables(member: Member): Variables {
  const tls = (prefix: string): Variables => ({
    [`${prefix}_CLIENT_CERT_AUTH`]: 'true',
    [`${prefix}_TRUSTED_CA_FILE`]: installed(FILES.etcdCa),
    [`${prefix}_CERT_FILE`]: installed(FILES.etcd),
    [`${prefix}_KEY_FILE`]: installed(FILES.etcd),
  });
  return {
    LISTEN: listenHostOf(member),
    SCHEME: 'https',
    ...(member.isReplacement && joiningVariables(member.generation)),
    ...tls('ETCD'),
    ...tls('ETCD_PEER'),
    // A machine with several addresses may connect from one that its certificate doesn't name. The check would
    // protect nothing, because the client port accepts the same certificate from any address.
    ETCD_PEER_SKIP_CLIENT_SAN_VERIFICATION: 'true',
    ETCDCTL_ENDPOINTS: urlOf(member, 'etcd'),
  };
}
