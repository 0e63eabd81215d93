/** The flags that `load` and `slo` share. */
import { isDeepStrictEqual } from 'node:util';
import { type Command, CommanderError, InvalidArgumentError } from 'commander';
import { choice, integer } from '../src/cli/flag-values.ts';
import { parseTime } from '../src/cli/times.ts';
import { ConfigError } from '../src/platform/config/error.ts';
import { warn } from './report/terminal.ts';

/** Half of a lock name. */
const PREFIX_BYTES_MAX = 256;
const START_MS_MAX = 86_400_000;

export interface SharedFlags {
  readonly url?: string;
  readonly apiKey?: string;
  readonly ca?: string;
  readonly clusterId?: string;
  readonly prefix?: string | undefined;
  readonly processes?: number | undefined;
  readonly routing?: 'direct' | undefined;
  readonly metrics: boolean;
  readonly startAt?: number | undefined;
  readonly drivers?: number;
  readonly merge?: readonly string[];
  readonly json?: string;
}

export function addSharedFlags(command: Command): Command {
  return command
    .option('--url <url>', 'address of the service, or several separated by commas (HOLDFAST_URL)')
    .option('--cluster-id <id>', 'send load only to this cluster (HOLDFAST_CLUSTER_ID)')
    .option('--api-key <key>', 'API key; prefer HOLDFAST_API_KEY, because other users can see flags')
    .option('--ca <file>', "also trust this authority's certificate, in PEM (HOLDFAST_CA)")
    .option(
      '--prefix <text>',
      "start of all lock names (default: the API key's first prefix, if any)",
      prefix,
    )
    .option('--processes <n>', 'driver processes on this machine (default: 1)', integer(1, 1_024))
    .addOption(choice('--routing <how>', "send each op to its lock's owner among the addresses", ['direct']))
    .option('--no-metrics', "don't read the servers' metrics, which explain a miss")
    .option('--start-at <time>', 'when to start: 2027-01-31T12:00:00Z, or seconds since 1970', startTime)
    .option(
      '--drivers <n>',
      'send an n-th of the rate, as one of n drivers with the same --start-at',
      integer(1, 10_000),
    )
    .option('--merge <file...>', "send nothing, and report on several drivers' JSON results or logs")
    .option('--json <file>', 'write the result to this file (- for standard output)')
    .allowExcessArguments(false);
}

/** Like `Number`, but also reads thousands and millions: 23k, 1.5M. */
export function numberOf(text: string): number {
  const [, digits, unit] = /^(\d+(?:\.\d+)?)([kmg])$/i.exec(text) ?? [];
  return Number(unit === undefined ? text : `${digits}e${3 + 3 * 'kmg'.indexOf(unit.toLowerCase())}`);
}

/** For a rate or a number of things, which may be written as 23k. */
export function amountFrom(least: number, isWhole = false): (text: string) => number {
  return (text) => numberFrom(least, isWhole)(Number.isNaN(numberOf(text)) ? text : String(numberOf(text)));
}

export function numberFrom(least: number, isWhole = false): (text: string) => number {
  return (text) => {
    const value = Number(text);
    if (value >= least && (isWhole ? Number.isInteger(value) : Number.isFinite(value))) return value;
    throw new InvalidArgumentError(`${text} is not a ${isWhole ? 'whole ' : ''}number of ${least} or more`);
  };
}

function prefix(text: string): string {
  if (Buffer.byteLength(text) <= PREFIX_BYTES_MAX && !/\p{Cc}/u.test(text)) return text;
  throw new InvalidArgumentError(`allowed: at most ${PREFIX_BYTES_MAX} bytes, without control characters`);
}

/** A time needs its zone, because the drivers' machines may be in different ones. */
function startTime(text: string): number {
  const hasZone = /^\d{4}-\d\d-\d\d[T ].*(Z|[+-]\d\d:?\d\d)$/i.test(text);
  const at = hasZone ? parseTime(text) : 1000 * Number(text);
  if (at < Date.now())
    throw new InvalidArgumentError(`that time has passed; it is ${new Date().toISOString()}`);
  if (at < Date.now() + START_MS_MAX) return at;
  throw new InvalidArgumentError(
    'allowed: a time within a day, as 2027-01-31T12:00:00Z or in seconds since 1970',
  );
}

export function flagOf(option: string): string {
  return `--${option.replace(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`)}`;
}

/** Warns of each flag that differs from its default, except those that are `used`. */
export function warnOfUnused(flags: object, defaults: object, used: readonly string[]): void {
  for (const [option, value] of Object.entries(flags)) {
    if (used.includes(option) || isDeepStrictEqual(value, Reflect.get(defaults, option))) continue;
    warn(`${flagOf(value === false ? `no-${option}` : option)} has no effect with ${flagOf(used[0])}`);
  }
}

/** Parses the command line of an npm script. It exits after `--help`. @throws ConfigError */
export function parseFlags<Flags extends SharedFlags>(command: Command, args: readonly string[]): Flags {
  try {
    return command
      .exitOverride()
      .configureOutput({ writeErr: () => {} })
      .parse(args, { from: 'user' })
      .opts<Flags>();
  } catch (error) {
    if (!(error instanceof CommanderError)) throw error;
    if (error.exitCode === 0) process.exit(0);
    throw new ConfigError(error.message.replace(/^error: /, ''));
  }
}
