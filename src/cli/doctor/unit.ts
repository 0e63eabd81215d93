/** Reads how systemd starts the installed service. */
import { execFile } from 'node:child_process';
import { existsSync, readFileSync } from 'node:fs';
import { promisify } from 'node:util';
import { parseDuration } from '../../platform/duration.ts';
import { LIMITS } from '../../platform/limits.ts';

export const UNIT_NAME = 'holdfast.service';

export interface Unit {
  /** Such as `active` or `failed`. */
  readonly state: string;
  readonly user: string;
  readonly group: string | undefined;
  readonly folder: string;
  readonly command: string;
  /** How long systemd waits after SIGTERM, if that is known. */
  readonly stopMs: number | undefined;
  readonly variables: Readonly<Record<string, string>>;
  /** They override the variables, and later files override earlier ones. */
  readonly files: readonly { readonly path: string; readonly isOptional: boolean }[];
}

/** deploy/systemd/holdfast.service, for a machine that has its settings but has not enabled it yet. */
const SHIPPED: Unit = {
  state: 'not enabled',
  user: 'holdfast',
  group: undefined,
  folder: '/',
  command: 'holdfast serve',
  stopMs: LIMITS.stopTimeoutMsDefault + LIMITS.supervisorMarginMs,
  variables: { HOLDFAST_DATA: '/var/lib/holdfast' },
  files: [{ path: '/etc/holdfast/holdfast.env', isOptional: true }],
};

/** A single-quoted, double-quoted or bare value. Quotes and backslashes can continue it on the next line. */
export const ASSIGNMENT = /^[ \t]*(\w+)[ \t]*=[ \t]*(?:'([^']*)'|"((?:\\.|[^"\\])*)"|((?:\\.|[^\n\\])*))/gms;

/** Returns undefined if this machine has no such service. */
export async function findUnit(): Promise<Unit | undefined> {
  const options = { timeout: LIMITS.adminCallMs };
  // This fails wherever systemd does not run.
  const shown = await promisify(execFile)('systemctl', ['show', UNIT_NAME], options).catch(() => undefined);
  return parseUnit(shown?.stdout ?? '') ?? (existsSync(SHIPPED.files[0].path) ? SHIPPED : undefined);
}

function parseUnit(properties: string): Unit | undefined {
  const all = (name: string): string[] => properties.match(new RegExp(`(?<=^${name}=).+`, 'gm')) ?? [];
  const one = (name: string): string | undefined => all(name)[0];
  if (one('LoadState') !== 'loaded') return undefined;
  const words = one('Environment')?.match(/"(?:\\.|[^"\\])*"|\S+/g) ?? [];
  return {
    state: one('ActiveState') ?? 'unknown',
    user: one('User') ?? 'root',
    group: one('Group'),
    folder: one('WorkingDirectory')?.replace(/^!/, '') ?? '/',
    command: /argv\[\]=(.*?) ;/.exec(one('ExecStart') ?? '')?.[1] ?? '',
    stopMs: parseTimeSpan(one('TimeoutStopUSec') ?? ''),
    // systemctl quotes a whole assignment, and a file only its value.
    variables: parseVariables(words.map((word) => word.replace(/^"(\w+=)/, '$1"')).join('\n')),
    files: all('EnvironmentFiles').map((line) => ({
      path: line.replace(/ \(ignore_errors=\w+\)$/, ''),
      isOptional: line.endsWith('=yes)'),
    })),
  };
}

/** systemctl prints a time span as `5min 10s`. */
function parseTimeSpan(text: string): number | undefined {
  return text === 'infinity' ? Infinity : parseDuration(text.replace('min', 'm').replaceAll(' ', ''));
}

/** @throws if one of the unit's files can't be read */
export function environmentOf({ variables, files }: Unit): Record<string, string> {
  const environment = { ...variables };
  for (const { path, isOptional } of files) {
    try {
      Object.assign(environment, parseVariables(readFileSync(path, 'utf8')));
    } catch (error) {
      if (!isOptional || (error as NodeJS.ErrnoException).code !== 'ENOENT') throw error;
    }
  }
  return environment;
}

/** Parses an `EnvironmentFile`. Node's `parseEnv` would cut a password at its `#`. */
export function parseVariables(text: string): Record<string, string> {
  const entries = [...text.matchAll(ASSIGNMENT)].map(([, name, single, double, bare]) => [
    name,
    single ?? double?.replaceAll(/\\\n|\\(["\\`$])/g, '$1') ?? bare.trimEnd().replaceAll(/\\\n|\\(.)/g, '$1'),
  ]);
  return Object.fromEntries(entries) as Record<string, string>;
}
