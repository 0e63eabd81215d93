/** The shell commands of "Three machines" in docs/operating/deploy.md, and the command of etcd's unit. */
import { execFile } from 'node:child_process';
import { readFileSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { ROOT } from '../servers/holdfast.ts';

const read = (path: string): string => readFileSync(join(ROOT, path), 'utf8');
const SECTION = read('docs/operating/deploy.md').split('## Three machines')[1];
const [ON_EACH, ON_FIRST, START] = SECTION.match(/(?<=```sh\n)[^`]+/g)!;
const [, ETCD_FLAGS] = /^ExecStart=\S+ etcd (.*?[^\\])$/ms.exec(
  read('deploy/systemd/holdfast-etcd.service'),
)!;

export const MACHINES = [1, 2, 3];
export const START_ETCD = `set -a; . /etc/holdfast/etcd.env; exec "$HOLDFAST_ETCD" ${ETCD_FLAGS}`;

/** Adapts a script of the guide to one machine. */
export type Localize = (machine: number, script: string) => string;

/** The scripts then need no other user, and machine N has its files in `folder`/mN. */
export function inFolder(folder: string, addressOf: (machine: number) => string): Localize {
  const addresses = MACHINES.map((machine) => `M${machine}=${addressOf(machine)}`).join(' ');
  return (machine, script) =>
    `NAME=m${machine} ADDRESS=${addressOf(machine)} ${addresses} PATH="${folder}:$PATH"\n` +
    script
      .replaceAll(/sudo (-u holdfast )?|-o holdfast /g, '')
      .replaceAll(/\/etc\/holdfast|\/var\/lib/g, join(folder, `m${machine}`));
}

/** Writes the files of all machines, and returns the API key. */
export async function configureMachines(folder: string, on: Localize): Promise<string> {
  const shell = async (script: string): Promise<string> =>
    (await promisify(execFile)('bash', ['-eo', 'pipefail', '-c', script], { cwd: folder })).stdout;
  symlinkSync(join(ROOT, 'dist/cli/main.js'), join(folder, 'holdfast'));
  // The lines before it download etcd.
  const [configureEtcd] = /^sudo install.*/ms.exec(ON_EACH)!;
  const [configureHoldfast] = /.*^END$/ms.exec(START)!;
  const [, create, send, receive] = /(.*)for machine.*?\n(.*)\| ssh \$machine (.*)done/s.exec(ON_FIRST)!;
  for (const machine of MACHINES) await shell(on(machine, configureEtcd + configureHoldfast));
  const [apiKey] = /hf_\S+/.exec(await shell(on(1, create)))!;
  for (const machine of [2, 3]) await shell(`(${on(1, send)}) | (${on(machine, receive)})`);
  return apiKey;
}
