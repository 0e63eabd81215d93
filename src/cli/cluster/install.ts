/**
 * `holdfast cluster install`. What it does depends on /etc/holdfast:
 *
 *   has none of the files    check the machine, copy the files, start the units
 *   has the file UNFINISHED  an earlier run was interrupted: copy the missing files, start the units
 *   is this machine's        replace the two certificates. Stopped units stay stopped, as a restore needs
 *   anything else            reject the folder
 */
import { chownSync, existsSync, mkdirSync, readFileSync, rmSync, statSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { CommandError, Exit } from '../exit.ts';
import { dayOf } from './cluster-folder.ts';
import { checkNewMachine } from './first-checks.ts';
import { FILES, SETTINGS_FOLDER } from './machine-files.ts';
import {
  authorityIn,
  identityOf,
  type MachineFolder,
  readAllFiles,
  readMachineFolder,
} from './machine-folder.ts';
import { urlOf } from './machines.ts';
import { writeSecretFiles } from './secret-files.ts';
import { checkSystem, provideUser, startUnits, stoppedUnits } from './system.ts';

/** It names the machine and its cluster, because the files that do so may still be missing. */
const UNFINISHED = 'unfinished-install';

const installed = (name: string): string => join(SETTINGS_FOLDER, name);
const isInstalled = (name: string): boolean => existsSync(installed(name));
const rejection = (message: string): CommandError => new CommandError(Exit.dataError, message);

/** Returns what it has done. @throws CommandError, ConfigError */
export async function installMachine(path: string, now: number): Promise<string> {
  checkSystem();
  if (resolve(path) === SETTINGS_FOLDER)
    throw new CommandError(
      Exit.usage,
      `install copies the files to ${SETTINGS_FOLDER}. Move the folder elsewhere first`,
    );
  const folder = readMachineFolder(path, now);
  const isRenewal = isInstalled(FILES.etcdCa) && !isInstalled(UNFINISHED);
  const lines = isRenewal ? replaceCertificates(folder) : await installFirst(folder);
  const isExposed = [path, join(path, FILES.etcd)].every((one) => (statSync(one).mode & 0o077) !== 0);
  return [
    ...lines,
    `The certificates expire on ${dayOf(folder.expiresAt)}.`,
    `${path} has this machine's secrets${isExposed ? ', and other users may be able to read it' : ''}. If it is a copy, delete it.`,
  ].join('\n');
}

async function installFirst(folder: MachineFolder): Promise<string[]> {
  const { name, host, etcdCa, members } = folder;
  const files = readAllFiles(folder);
  const mark = `${name}=${host} ${etcdCa.fingerprint256}\n`;
  if (!isInstalled(UNFINISHED)) {
    const present = Object.keys(files).filter(isInstalled);
    if (present.length > 0) {
      throw rejection(
        `${SETTINGS_FOLDER} has ${present.join(', ')} of an installation that holdfast cluster did not make. That keeps working without this command. To give it up, stop its units and move ${SETTINGS_FOLDER} away`,
      );
    }
    await checkNewMachine(folder);
  } else if (readFileSync(installed(UNFINISHED), 'utf8') !== mark) {
    throw rejection(
      `${SETTINGS_FOLDER} has the unfinished installation of another folder. Install that one, or move ${SETTINGS_FOLDER} away`,
    );
  }
  const owner = provideUser();
  mkdirSync(SETTINGS_FOLDER, { recursive: true, mode: 0o750 });
  chownSync(SETTINGS_FOLDER, owner.uid, owner.gid);
  const missing = Object.entries(files).filter(([file]) => !isInstalled(file));
  writeSecretFiles(
    SETTINGS_FOLDER,
    { [UNFINISHED]: mark, ...Object.fromEntries(missing), ...certificatesIn(folder) },
    owner,
  );
  startUnits();
  rmSync(installed(UNFINISHED));
  const count = members.split(',').length;
  const condition = count === 1 ? '' : ` once ${(count + 1) / 2} of the ${count} machines run`;
  return [
    `Installed ${name}, which serves at ${urlOf(folder, 'holdfast')}${condition}.`,
    'journalctl -u holdfast -u holdfast-etcd shows the logs.',
  ];
}

function replaceCertificates(folder: MachineFolder): string[] {
  if (!authorityIn(installed(FILES.etcdCa)).publicKey.equals(folder.etcdCa.publicKey))
    throw rejection(`${folder.path} belongs to another cluster than the files in ${SETTINGS_FOLDER}`);
  const { name, host, members } = identityOf(SETTINGS_FOLDER);
  if (name !== folder.name || host !== folder.host)
    throw rejection(
      `${folder.path} is for ${folder.name} at ${folder.host}, but this machine is ${name} at ${host}`,
    );
  writeSecretFiles(SETTINGS_FOLDER, certificatesIn(folder), provideUser());
  const lines = [
    `Replaced the certificates of ${name}, and kept all other files. New connections use them within seconds.`,
  ];
  if (members !== folder.members)
    lines.push(
      `The folder has the members ${folder.members}. If a machine was replaced, update ${FILES.etcdEnv} and ${FILES.shards} in ${SETTINGS_FOLDER}.`,
    );
  for (const unit of stoppedUnits())
    lines.push(`${unit} is not running. Start it with: systemctl start ${unit}`);
  return lines;
}

function certificatesIn({ path }: MachineFolder): Record<string, Uint8Array> {
  return Object.fromEntries([FILES.server, FILES.etcd].map((name) => [name, readFileSync(join(path, name))]));
}
