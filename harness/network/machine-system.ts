/**
 * The files of a host in a sandbox. Each machine has its own /etc, /opt, /var/lib and /usr/local/sbin, in the folder
 * `system-N` of the working directory, and shares the rest. It has Holdfast, Node and etcd.
 *
 * systemd can't run here, so `systemctl` is a stand-in (systemctl.sh), and `sudo` only runs its command.
 * `npm run test:deploy` has the real ones.
 */
import { existsSync, mkdirSync, symlinkSync, writeFileSync } from 'node:fs';
import { resolve } from 'node:path';
import { provideProgram } from '../../src/cli/dev/programs/table.ts';
import { ROOT } from '../servers/holdfast.ts';

const ETCD = process.env['HOLDFAST_ETCD'] ?? (await provideProgram('etcd')).path;

const ETC = {
  passwd: 'root:x:0:0::/:/bin/sh\nnobody:x:65534:65534::/:/bin/sh\n',
  group: 'root:x:0:\nnogroup:x:65534:\n',
  hosts: '127.0.0.1 localhost\n',
  // No name is looked up in DNS.
  'nsswitch.conf': 'passwd: files\ngroup: files\nhosts: files\n',
};

/** An entry of the real /opt or /var/lib stays visible if it has the checkout, a program or the working directory. */
const MOUNT = `for folder in /opt /var/lib; do
    for entry in $folder/*; do
      case "$NEEDED" in *"$entry"/*)
        mkdir -p "$SYSTEM$entry"; mount --rbind "$entry" "$SYSTEM$entry";;
      esac
    done
    mount --rbind "$SYSTEM$folder" $folder
  done
  mkdir -p /run/systemd/system
  for folder in /etc /usr/local/sbin; do mount --bind "$SYSTEM$folder" $folder; done
  [[ $NODE_EXTRA_CA_CERTS != /etc/* ]] || unset NODE_EXTRA_CA_CERTS
  PATH=/usr/local/sbin:/usr/sbin:/usr/bin:/sbin:/bin`;

export const systemOf = (machine: number): string => resolve(`system-${machine}`);

/** Returns the command that runs a script with the machine's files. */
export function onMachine(machine: number, script: string): string[] {
  const system = systemOf(machine);
  if (!existsSync(system)) createSystem(machine);
  const variables = [`SYSTEM=${system}`, `NEEDED=${[ROOT, process.execPath, ETCD, system].join('/ ')}/`];
  return ['env', ...variables, 'unshare', '--mount', 'bash', '-eo', 'pipefail', '-c', `${MOUNT}\n${script}`];
}

function createSystem(machine: number): void {
  const system = systemOf(machine);
  for (const folder of ['etc', 'opt', 'var/lib', 'usr/local/sbin'])
    mkdirSync(`${system}/${folder}`, { recursive: true });
  for (const [name, text] of Object.entries(ETC)) writeFileSync(`${system}/etc/${name}`, text);
  symlinkSync(ROOT, `${system}/opt/holdfast`);
  const programs = {
    node: process.execPath,
    etcd: ETCD,
    holdfast: '/opt/holdfast/dist/cli/main.js',
    systemctl: `${ROOT}/harness/network/systemctl.sh`,
  };
  for (const [name, path] of Object.entries(programs)) symlinkSync(path, `${system}/usr/local/sbin/${name}`);
  writeFileSync(`${system}/usr/local/sbin/sudo`, '#!/bin/sh\nexec "$@"\n', { mode: 0o755 });
  writeFileSync(`${system}/etc/systemctl.env`, `LOGS='${resolve()}' MACHINE=${machine}\n`);
}
