/** Reads and checks the folder of one machine, before `holdfast cluster install` changes anything. */
import { X509Certificate } from 'node:crypto';
import { existsSync, readdirSync, readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { readKeysFile } from '../../platform/config/access/keys.ts';
import { readCertificate } from '../../platform/config/certificate.ts';
import { readShardsFile } from '../../platform/config/shards.ts';
import { readPem, readText } from '../../platform/config/text-file.ts';
import { withoutBrackets } from '../../platform/config/urls/address.ts';
import { parseVariables } from '../doctor/unit.ts';
import { CommandError, Exit } from '../exit.ts';
import { FILES, SETTINGS_FOLDER } from './machine-files.ts';
import { AUTHORITY, hasAddress, type Machine } from './machines.ts';

/** Which machine of which cluster a folder describes. /etc/holdfast is such a folder too. */
export interface Identity extends Machine {
  readonly etcdCa: X509Certificate;
  /** NAME=URL,NAME=URL */
  readonly members: string;
}

export interface MachineFolder extends Identity {
  readonly path: string;
  /** When the first of its two certificates expires, in ms since the epoch. */
  readonly expiresAt: number;
}

/** @throws CommandError, ConfigError */
export function readMachineFolder(path: string, now: number): MachineFolder {
  const names = statSync(path, { throwIfNoEntry: false })?.isDirectory() ? readdirSync(path) : undefined;
  if (names === undefined) throw new CommandError(Exit.noInput, `there is no folder ${path}`);
  if (names.includes(AUTHORITY)) {
    const message = `${path} is the folder of the whole cluster, which belongs on no machine. Name the folder of one machine in it`;
    throw new CommandError(Exit.usage, message);
  }
  const missing = Object.values(FILES).filter((name) => name !== FILES.keys && !names.includes(name));
  if (missing.length > 0) {
    const message = `${path} lacks ${missing.join(', ')}. Copy the whole folder that holdfast cluster wrote for this machine`;
    throw new CommandError(Exit.noInput, message);
  }
  const identity = identityOf(path);
  const expiries = [
    checkCertificate(join(path, FILES.server), authorityIn(join(path, FILES.ca)), identity, now),
    checkCertificate(join(path, FILES.etcd), identity.etcdCa, identity, now),
  ];
  return { ...identity, path, expiresAt: Math.min(...expiries) };
}

/** @throws CommandError, ConfigError */
export function identityOf(folder: string): Identity {
  const { NAME: name, ADDRESS: host, MEMBERS: members } = variablesIn(folder, FILES.etcdEnv);
  if (!name || !host || !members)
    throw new CommandError(Exit.dataError, `${join(folder, FILES.etcdEnv)} lacks NAME, ADDRESS or MEMBERS`);
  return { name, host, members, etcdCa: authorityIn(join(folder, FILES.etcdCa)) };
}

export function variablesIn(folder: string, name: string): Partial<Record<string, string>> {
  return parseVariables(readText(join(folder, name), 'the file'));
}

export function authorityIn(path: string): X509Certificate {
  const pem = readPem(path, "the authority's certificate");
  try {
    return new X509Certificate(pem);
  } catch (error) {
    throw new CommandError(Exit.dataError, `${path} has no certificate, or a damaged one`, { cause: error });
  }
}

/** Returns its expiry time. */
function checkCertificate(path: string, authority: X509Certificate, machine: Machine, now: number): number {
  const { chain, expiresAt } = readCertificate({ cert: path, key: path }, now);
  const certificate = new X509Certificate(chain);
  const host = withoutBrackets(machine.host);
  if (!certificate.verify(authority.publicKey))
    throw new CommandError(Exit.dataError, `${path} was not signed by the authority in the same folder`);
  if (!(hasAddress(machine) ? certificate.checkIP(host) : certificate.checkHost(host)))
    throw new CommandError(Exit.dataError, `${path} is for ${certificate.subjectAltName}, not for ${host}`);
  return expiresAt;
}

/**
 * Returns all files, including those that the operator has added.
 *
 * @throws CommandError, ConfigError
 */
export function readAllFiles({ path }: MachineFolder): Record<string, Uint8Array> {
  if (!existsSync(join(path, FILES.keys))) {
    const message = `${path} lacks the current API keys. Copy ${SETTINGS_FOLDER}/${FILES.keys} from a running machine into it`;
    throw new CommandError(Exit.noInput, message);
  }
  readKeysFile(join(path, FILES.keys));
  readShardsFile(join(path, FILES.shards), variablesIn(path, FILES.holdfastEnv)['HOLDFAST_REGION']);
  const names = readdirSync(path).filter((name) => !name.startsWith('.'));
  const folder = names.find((name) => !statSync(join(path, name)).isFile());
  if (folder !== undefined)
    throw new CommandError(
      Exit.dataError,
      `${join(path, folder)} is not a file, and only files are installed`,
    );
  return Object.fromEntries(names.map((name) => [name, readFileSync(join(path, name))]));
}
