/** Reads and checks the folder of one machine, before `holdfast cluster install` changes anything. */
import { X509Certificate } from 'node:crypto';
import { existsSync, readdirSync, readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { readKeysFile } from '../../platform/config/access/keys.ts';
import { readCertificate } from '../../platform/config/certificate.ts';
import { readShardsFile } from '../../platform/config/shards.ts';
import { readPem } from '../../platform/config/text-file.ts';
import { withoutBrackets } from '../../platform/config/urls/address.ts';
import { CommandError, Exit } from '../exit.ts';
import { FILES, installed } from './machine-files.ts';
import { AUTHORITY, hasAddress, type Machine, parseMembers } from './machines.ts';
import { checkedVariablesText, variablesIn } from './variables.ts';

/** Which machine of which cluster a folder describes. /etc/holdfast is such a folder too. */
export interface Identity extends Machine {
  readonly path: string;
  readonly etcdCa: X509Certificate;
  /** The machines with an etcd member. Never empty. */
  readonly members: readonly Machine[];
  /** Whether `members` includes this machine. */
  readonly isMember: boolean;
  /** As in the cluster's record (record.ts). */
  readonly isReplacement: boolean;
  readonly generation: number;
}

export interface MachineFolder extends Identity {
  /** When the first of its two certificates expires, in ms since the epoch. */
  readonly expiresAt: number;
}

const rejection = (message: string): CommandError => new CommandError(Exit.dataError, message);

/** @throws CommandError, ConfigError */
export function readMachineFolder(path: string, now: number): MachineFolder {
  if (!statSync(path, { throwIfNoEntry: false })?.isDirectory())
    throw new CommandError(Exit.noInput, `there is no folder ${path}`);
  const names = namesIn(path);
  if (names.includes(AUTHORITY)) {
    const message = `${path} is the folder of the whole cluster, which belongs on no machine. Name the folder of one machine in it`;
    throw new CommandError(Exit.usage, message);
  }
  const inner = names.find((name) => !statSync(join(path, name)).isFile());
  if (inner !== undefined)
    throw rejection(
      `${join(path, inner)} is not a file, and only files are installed. Was a new copy put into an old one?`,
    );
  const missing = Object.values(FILES).filter((name) => name !== FILES.keys && !names.includes(name));
  if (missing.length > 0) {
    const message = `${path} lacks ${missing.join(', ')}. Copy the whole folder that holdfast cluster wrote for this machine`;
    throw new CommandError(Exit.noInput, message);
  }
  for (const name of [FILES.holdfastEnv, FILES.etcdEnv]) checkedVariablesText(join(path, name));
  const identity = identityOf(path);
  const expiries = [
    checkCertificate(join(path, FILES.server), join(path, FILES.ca), identity, now),
    checkCertificate(join(path, FILES.etcd), join(path, FILES.etcdCa), identity, now),
  ];
  return { ...identity, expiresAt: Math.min(...expiries) };
}

/** @throws CommandError, ConfigError */
export function identityOf(path: string): Identity {
  const variables = variablesIn(join(path, FILES.etcdEnv));
  const { NAME: name, ADDRESS: host, MEMBERS = '', GENERATION = '0' } = variables;
  const members = parseMembers(MEMBERS);
  if (!name || !host || members.length === 0)
    throw rejection(`${join(path, FILES.etcdEnv)} lacks NAME, ADDRESS or MEMBERS`);
  return {
    path,
    name,
    host,
    etcdCa: certificateIn(join(path, FILES.etcdCa)),
    members,
    isMember: members.some((one) => one.name === name),
    isReplacement: variables['ETCD_INITIAL_CLUSTER_STATE'] === 'existing',
    generation: Number(GENERATION),
  };
}

/** Returns the file's first certificate. @throws CommandError, ConfigError */
export function certificateIn(path: string): X509Certificate {
  const pem = readPem(path, 'the certificate');
  try {
    return new X509Certificate(pem);
  } catch (error) {
    throw new CommandError(Exit.dataError, `${path} has no certificate, or a damaged one`, { cause: error });
  }
}

/** Returns its expiry time. */
function checkCertificate(path: string, authorityPath: string, machine: Machine, now: number): number {
  const authority = certificateIn(authorityPath);
  if (now < authority.validFromDate.getTime() || now >= authority.validToDate.getTime())
    throw rejection(
      `${authorityPath} is valid only from ${authority.validFrom} to ${authority.validTo}. If this machine's clock is right, wait for that, or create the cluster anew`,
    );
  const { chain, expiresAt } = readCertificate({ cert: path, key: path }, now);
  const certificate = new X509Certificate(chain);
  const host = withoutBrackets(machine.host);
  if (!certificate.verify(authority.publicKey))
    throw rejection(`${path} was not signed by the authority in the same folder`);
  if (!(hasAddress(machine) ? certificate.checkIP(host) : certificate.checkHost(host)))
    throw rejection(`${path} is for ${certificate.subjectAltName}, not for ${host}`);
  return expiresAt;
}

/**
 * Returns all files as they are installed, including those that the operator has added.
 *
 * @throws CommandError, ConfigError
 */
export function readAllFiles({ path }: MachineFolder): Record<string, string | Uint8Array> {
  if (!existsSync(join(path, FILES.keys))) {
    const message = `${path} lacks the current API keys. Copy ${installed(FILES.keys)} from a running machine into it`;
    throw new CommandError(Exit.noInput, message);
  }
  readKeysFile(join(path, FILES.keys));
  readShardsFile(join(path, FILES.shards), variablesIn(join(path, FILES.holdfastEnv))['HOLDFAST_REGION']);
  const read = (name: string): string | Uint8Array =>
    name === FILES.holdfastEnv || name === FILES.etcdEnv
      ? checkedVariablesText(join(path, name))
      : readFileSync(join(path, name));
  return Object.fromEntries(namesIn(path).map((name) => [name, read(name)]));
}

const namesIn = (path: string): string[] => readdirSync(path).filter((name) => !name.startsWith('.'));
