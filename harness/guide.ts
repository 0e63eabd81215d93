/** The shell commands of the guides in docs/operating, and those of the systemd units. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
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

const ETCD_UNIT = read('deploy/systemd/holdfast-etcd.service');
const settingOf = (unit: string, name: string): string => new RegExp(`^${name}=(.*)`, 'm').exec(unit)![1];
/** In a unit, `$$` stands for `$`. */
const ETCD_SCRIPT = /^ExecStart=\/bin\/sh -c '([^']*)'$/m.exec(ETCD_UNIT)![1].replaceAll(/\$(?=\$)/g, '');

export const MACHINES = [1, 2, 3];

/** A shell script that starts etcd with the command of its unit. Flags can be appended. */
export const START_ETCD = `set -a; . /etc/holdfast/etcd.env; unset ${settingOf(ETCD_UNIT, 'UnsetEnvironment')}; ${ETCD_SCRIPT}`;
