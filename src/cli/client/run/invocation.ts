/**
 * How the command is executed. Node's `spawn` can't pass bytes that are not UTF-8, ignore signals or set limits.
 * On Linux a shell does that, and replaces itself with env(1), which restores the exact environment and replaces
 * itself with the command. So the command is still a direct child of `holdfast run`.
 *
 * Where that is not possible (no /proc, or an env without -S, as in BusyBox), the command is spawned
 * directly.
 */
import { isUtf8 } from 'node:buffer';
import { spawnSync } from 'node:child_process';
import { closeSync, openSync } from 'node:fs';
import type { Inheritance } from './inheritance.ts';
import { markCommand, newMark } from './mark.ts';
import { HAS_PROC } from './process-table.ts';

export interface Invocation {
  readonly file: string;
  readonly args: readonly string[];
  readonly env: Readonly<Record<string, string>>;
  /** Whether the command gets a session and a process group of its own. */
  readonly detached: boolean;
  readonly mark?: string;
  /** The shell executes the command only after it has read a line from this descriptor. */
  readonly startFd?: number | undefined;
}

const SHELL = '/bin/sh';
const ENV = '/usr/bin/env';
/** The descriptors besides the standard streams that every shell can redirect. */
const SHELL_FDS = [3, 4, 5, 6, 7, 8, 9];

export function canUseShell([program]: readonly Buffer[]): boolean {
  // env would mistake such a name for a variable assignment.
  if (!HAS_PROC || program.includes('=')) return false;
  const probe = `${markCommand(newMark())} && exec ${ENV} -S '-i -- \${E0}'`;
  return spawnSync(SHELL, ['-c', probe], { env: { E0: 'a=b' }, stdio: 'ignore' }).status === 0;
}

/** Returns a descriptor for `Invocation.startFd`, unless the command inherits all candidates. */
export function freeShellFd({ descriptors }: Inheritance): number | undefined {
  return SHELL_FDS.find((fd) => !descriptors.includes(fd));
}

export function throughShell(
  { words, environment, ignoredSignals, openFilesMax }: Inheritance,
  startFd?: number,
): Invocation {
  const mark = newMark();
  const lines = [markCommand(mark)];
  // The shell would drop or change some variables, so it gets each entry as the value of a neutral one.
  // env expands these itself: as arguments, the values would be visible to other users.
  const env: Record<string, string> = {};
  for (const [i, entry] of environment.entries()) {
    env[`E${i}`] = isUtf8(entry) ? entry.toString() : escaped(entry);
    if (!isUtf8(entry)) lines.push(`eval "E${i}=$(printf %b "$E${i}")"`);
  }
  const isText = words.every((word) => isUtf8(word));
  if (!isText) lines.push(`eval "set -- $(printf '%b ' "$@")"`);
  if (ignoredSignals.length > 0) lines.push(`trap '' ${ignoredSignals.join(' ')}`);
  if (startFd !== undefined) lines.push(`read -r line <&${startFd} || exit`, `exec ${startFd}<&-`);
  if (openFilesMax !== undefined) lines.push(`ulimit -S -n ${openFilesMax}`);
  const entries = Object.keys(env).map((name) => `\${${name}}`);
  lines.push(`exec ${ENV} -S '-i -- ${entries.join(' ')}' "$@"`);
  const args = words.map((word) => (isText ? word.toString() : escaped(word)));
  return { file: SHELL, args: ['-c', lines.join('\n'), 'sh', ...args], env, detached: false, mark, startFd };
}

/** Returns ASCII text that `printf %b` turns into one quoted shell word with these bytes. */
function escaped(bytes: Buffer): string {
  const word = `'${bytes.toString('latin1').replaceAll("'", `'\\''`)}'`;
  return word.replaceAll(/[^ -[\]-~]/g, (byte) => `\\0${byte.charCodeAt(0).toString(8).padStart(3, '0')}`);
}

export function directly({ words, environment }: Inheritance): Invocation {
  const [file, ...args] = words.map(String);
  const env = Object.fromEntries(environment.map((entry) => String(entry).split(/=(.*)/s, 2)));
  // Without a mark, only a process group identifies orphans. But a new session has no terminal.
  return { file, args, env, detached: !hasTerminal() };
}

function hasTerminal(): boolean {
  try {
    closeSync(openSync('/dev/tty', 'r'));
    return true;
  } catch {
    return false;
  }
}
