/**
 * `holdfast cluster install`. What it does depends on /etc/holdfast:
 *
 *   has none of the files      check the machine, copy the files, start the units
 *   has the file UNFINISHED    an earlier run was interrupted: copy the missing files, start the units
 *   is this machine's          update the certificates and the members' addresses. Stopped units stay stopped
 *   is an earlier generation   the same, and let etcd join once more: the machine replaces itself after a lost disk
 *   anything else              reject the folder
 */
import { chownSync, existsSync, lchownSync, mkdirSync, readFileSync, rmSync, statSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { replaceFile } from '../../storage/owned-files.ts';
import { CommandError, Exit } from '../exit.ts';
import { updateAddresses } from './addresses.ts';
import { checkNewMachine, checkNewMember } from './first-checks.ts';
import { FILES, installed, joiningVariables, SETTINGS_FOLDER } from './machine-files.ts';
import {
  certificateIn,
  type Identity,
  identityOf,
  type MachineFolder,
  readAllFiles,
  readMachineFolder,
} from './machine-folder.ts';
import { urlOf } from './machines.ts';
import { dayOf } from './next-steps.ts';
import { checkEtcd, checkSystem, mustRun, provideUser } from './system.ts';
import { DATA_FOLDERS, hasEtcdData, JOINED, startUnits, stoppedUnits, UNITS } from './units.ts';
import { setVariables } from './variables.ts';

/** It names the machine and its cluster, because the files that do so may still be missing. */
const UNFINISHED = 'unfinished-install';
const CERTIFICATES = [FILES.server, FILES.etcd];

type Entry = readonly [name: string, content: string | Uint8Array];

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
  if (folder.isMember) checkEtcd();
  const isUpdate = isInstalled(FILES.etcdCa) && !isInstalled(UNFINISHED);
  const lines = await (isUpdate ? update(folder) : installFirst(folder));
  const isExposed = [path, join(path, FILES.etcd)].every((one) => (statSync(one).mode & 0o077) !== 0);
  return [
    ...lines,
    `The certificates expire on ${dayOf(folder.expiresAt)}.`,
    `${path} has this machine's secrets${isExposed ? ', and other users may be able to read it' : ''}. If it is a copy, delete it.`,
  ].join('\n');
}

async function installFirst(folder: MachineFolder): Promise<string[]> {
  const { name, host, etcdCa, members, isMember, isReplacement } = folder;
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
  const { uid, gid } = provideUser();
  mkdirSync(SETTINGS_FOLDER, { recursive: true, mode: 0o750 });
  chownSync(SETTINGS_FOLDER, uid, gid);
  const missing = Object.entries(files).filter(([file]) => !isInstalled(file));
  await installFiles([[UNFINISHED, mark], ...missing]);
  await installFiles(newCertificates(folder));
  await startUnits(identityOf(SETTINGS_FOLDER));
  rmSync(installed(UNFINISHED));
  const isFounder = isMember && !isReplacement && members.length > 1;
  const condition = isFounder
    ? ` once ${(members.length + 1) / 2} of the ${members.length} machines run`
    : '';
  return [
    `Installed ${name}, which listens at ${urlOf(folder, 'holdfast')}. It serves${condition || ' once it has reached etcd'}: holdfast wait tells when.`,
    `journalctl -u holdfast${isMember ? ' -u holdfast-etcd' : ''} shows the logs.`,
  ];
}

async function update(folder: MachineFolder): Promise<string[]> {
  const { name } = folder;
  const machine = identityOf(SETTINGS_FOLDER);
  checkSameMachine(folder, machine);
  const isReplacement = folder.generation > machine.generation;
  const isRejoining = isReplacement && !hasEtcdData();
  if (isRejoining) await checkNewMember(folder);
  const certificates = newCertificates(folder);
  await installFiles(certificates);
  const lines = [
    certificates.length > 0
      ? `Replaced the certificates of ${name}. New connections use them within seconds.`
      : `${name} already has these certificates. For new ones, run holdfast cluster renew, and copy the folder again.`,
  ];
  const moved = await updateAddresses(SETTINGS_FOLDER, folder.members);
  for (const one of moved) lines.push(`Changed the address of ${one.name} to ${one.host}.`);
  if (moved.length > 0) {
    giveToService([FILES.shards, FILES.etcdEnv]);
    lines.push(
      'Holdfast reads addresses at its start. On one machine at a time, run: systemctl restart holdfast',
    );
  }
  if (isRejoining) {
    // The unit retries every second, and must not start between the next two steps.
    mustRun('systemctl', ['stop', UNITS.etcd]);
    rmSync(JOINED, { force: true });
    await setVariables(installed(FILES.etcdEnv), joiningVariables(folder.generation));
    await startUnits(machine);
    lines.push(`${name} has joined etcd as a new member.`);
  } else if (isReplacement) {
    lines.push(
      `The folder is for a replacement, but etcd still has its data here. To replace the member, stop ${UNITS.etcd}, move ${DATA_FOLDERS.etcd}/member away, and run this command again.`,
    );
  }
  for (const unit of stoppedUnits(machine))
    lines.push(`${unit} is not running. Start it with: systemctl start ${unit}`);
  return lines;
}

function checkSameMachine(folder: MachineFolder, { name, host, etcdCa }: Identity): void {
  if (!etcdCa.publicKey.equals(folder.etcdCa.publicKey))
    throw rejection(`${folder.path} belongs to another cluster than the files in ${SETTINGS_FOLDER}`);
  if (name !== folder.name || host !== folder.host)
    throw rejection(
      `${folder.path} is for ${folder.name} at ${folder.host}, but this machine is ${name} at ${host}`,
    );
  // An old copy would also bring back the addresses of replaced machines.
  const issuedAt = (path: string): Date => certificateIn(join(path, FILES.etcd)).validFromDate;
  if (isInstalled(FILES.etcd) && issuedAt(folder.path) < issuedAt(SETTINGS_FOLDER))
    throw rejection(`${folder.path} is older than the files in ${SETTINGS_FOLDER}. Copy the current folder`);
}

/** Returns the folder's certificates that differ from the installed ones. */
function newCertificates({ path }: MachineFolder): Entry[] {
  return CERTIFICATES.map((name) => [name, readFileSync(join(path, name))] as const).filter(
    ([name, content]) => !isInstalled(name) || !content.equals(readFileSync(installed(name))),
  );
}

async function installFiles(entries: readonly Entry[]): Promise<void> {
  for (const [name, content] of entries) await replaceFile(installed(name), content);
  giveToService(entries.map(([name]) => name));
}

/** A new file gets the owner of its folder, which an operator may have given to root. */
function giveToService(names: readonly string[]): void {
  const { uid, gid } = provideUser();
  for (const name of names) lchownSync(installed(name), uid, gid);
}
