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
import { hasAddress, type Machine, PORTS, urlOf } from './machines.ts';

export const SETTINGS_FOLDER = '/etc/holdfast';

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

export interface Member extends Machine {
  /** Whether it joins the running cluster, instead of founding one. */
  readonly isReplacement: boolean;
}

export interface Cluster {
  readonly machines: readonly Member[];
  readonly clusterKey: string;
  readonly authorities: { readonly server: Credentials; readonly etcd: Credentials };
}

const installed = (name: string): string => `${SETTINGS_FOLDER}/${name}`;

/** systemd, shells and Docker all read this form, because no value has a space or a quote. */
export function variablesText(variables: Readonly<Record<string, string>>): string {
  return Object.entries(variables)
    .map(([name, value]) => `${name}=${value}\n`)
    .join('');
}

/** Creates new keys. */
export async function certificatesOf(
  { authorities }: Cluster,
  machine: Machine,
  validity: Validity,
): Promise<Files> {
  const pem = async (authority: Credentials, usages: Subject['usages']): Promise<string> => {
    const subject = { name: machine.name, hosts: [withoutBrackets(machine.host)], usages };
    const { cert, key } = await issue(authority, subject, validity);
    return cert + key;
  };
  return {
    [FILES.server]: await pem(authorities.server, ['serverAuth']),
    [FILES.etcd]: await pem(authorities.etcd, ['serverAuth', 'clientAuth']),
  };
}

/** All files except the certificates of the machine and the API keys. */
export function settingsOf({ machines, clusterKey, authorities }: Cluster, machine: Member): Files {
  const shard = {
    name: 's0',
    engine: 'etcd',
    endpoints: machines.map((one) => urlOf(one, 'etcd')),
    tls: { ca: FILES.etcdCa, cert: FILES.etcd, key: FILES.etcd },
  };
  return {
    [FILES.holdfastEnv]: variablesText(holdfastVariables(machine)),
    [FILES.etcdEnv]: variablesText(etcdVariables(machines, machine)),
    [FILES.shards]: new Document({ slots: LIMITS.slots, shards: [shard] }).toString(),
    [FILES.clusterKey]: `${clusterKey}\n`,
    [FILES.ca]: authorities.server.cert,
    [FILES.etcdCa]: authorities.etcd.cert,
  };
}

/** A machine with a host name listens on all addresses: etcd accepts no name, and Debian maps it to 127.0.1.1. */
const listenHostOf = (machine: Machine): string => (hasAddress(machine) ? machine.host : '[::]');

function holdfastVariables(machine: Member): Record<string, string> {
  return {
    HOLDFAST_HOST: withoutBrackets(listenHostOf(machine)),
    HOLDFAST_ADVERTISE: `${machine.host}:${PORTS.holdfast}`,
    HOLDFAST_SHARDS: installed(FILES.shards),
    HOLDFAST_KEYS: installed(FILES.keys),
    HOLDFAST_CLUSTER_KEY: installed(FILES.clusterKey),
    HOLDFAST_TLS_CERT: installed(FILES.server),
    HOLDFAST_TLS_KEY: installed(FILES.server),
    ...(machine.isReplacement && { HOLDFAST_JOIN_ONLY: 'on' }),
  };
}

function etcdVariables(machines: readonly Machine[], machine: Member): Record<string, string> {
  const tls = (prefix: string): Record<string, string> => ({
    [`${prefix}_CLIENT_CERT_AUTH`]: 'true',
    [`${prefix}_TRUSTED_CA_FILE`]: installed(FILES.etcdCa),
    [`${prefix}_CERT_FILE`]: installed(FILES.etcd),
    [`${prefix}_KEY_FILE`]: installed(FILES.etcd),
  });
  return {
    NAME: machine.name,
    ADDRESS: machine.host,
    LISTEN: listenHostOf(machine),
    MEMBERS: machines.map((one) => `${one.name}=${urlOf(one, 'etcdPeers')}`).join(','),
    SCHEME: 'https',
    ...(machine.isReplacement && { ETCD_INITIAL_CLUSTER_STATE: 'existing' }),
    ...tls('ETCD'),
    ...tls('ETCD_PEER'),
    // A machine with several addresses may connect from one that its certificate doesn't name. The check would
    // protect nothing, because the client port accepts the same certificate from any address.
    ETCD_PEER_SKIP_CLIENT_SAN_VERIFICATION: 'true',
    ETCDCTL_ENDPOINTS: urlOf(machine, 'etcd'),
    ETCDCTL_CACERT: installed(FILES.etcdCa),
    ETCDCTL_CERT: installed(FILES.etcd),
    ETCDCTL_KEY: installed(FILES.etcd),
  };
}
