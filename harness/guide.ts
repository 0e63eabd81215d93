/** The shell commands of the guides in docs/operating, and the command of etcd's unit. */
import { execFile } from 'node:child_process';
import { readFileSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { ROOT } from './servers/holdfast.ts';

const read = (path: string): string => readFileSync(join(ROOT, path), 'utf8');

/** Returns the text of a guide from a heading up to the next one. */
export function sectionOf(page: string, heading: string): string {
  const sections = read(`docs/operating/${page}.md`).split(/(?:^|\n\n)#+ /);
  const section = sections.find((text) => text.startsWith(`${heading}\n`));
  if (section === undefined) throw new Error(`${page}.md has no heading "${heading}"`);
  return section;
}

export function commandsOf(page: string, heading: string): string[] {
  return sectionOf(page, heading).match(/(?<=```sh\n)[^`]+/g)!;
}

const [ON_EACH, ON_FIRST, START] = commandsOf('deploy', 'Three machines');
const ETCD_UNIT = read('deploy/systemd/holdfast-etcd.service');
const UNSET = /^UnsetEnvironment=(.*)/m.exec(ETCD_UNIT)?.[1] ?? '';
const [, ETCD_FLAGS] = /^ExecStart=\S+ etcd (.*?[^\\])$/ms.exec(ETCD_UNIT)!;

export const MACHINES = [1, 2, 3];
export const START_ETCD = `set -a; . /etc/holdfast/etcd.env; unset ${UNSET}; exec "$HOLDFAST_ETCD" ${ETCD_FLAGS}`;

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
