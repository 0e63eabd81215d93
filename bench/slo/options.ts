/** Turns the command line and slo.yaml into a plan. */
import { relative, resolve } from 'node:path';
import { type Command, CommanderError } from 'commander';
import { ConfigError } from '../../src/platform/config/error.ts';
import { membersOption, type Members } from '../../loadtest/slo/members.ts';
import { readSloConfig, type Profile, type QuickSettings } from '../../loadtest/slo/config.ts';
import { scenarioCommand } from '../runner/scenario.ts';

export interface Plan {
  /** The path of the configuration file, relative to the repository root. */
  readonly config: string;
  readonly runs: number;
  readonly profiles: readonly Profile[];
  /** A smoke test: low rates, a few seconds, and no target is judged. */
  readonly isQuick: boolean;
  /** The stretch goals are judged instead of the service levels. */
  readonly isStretch: boolean;
  readonly members: Members;
  readonly out: string;
  /** Node.js flags for the Holdfast processes. */
  readonly nodeArgs: readonly string[];
}

/** Either a plan to run, or an existing slo.json whose report is to be regenerated. */
export type Task =
  { readonly plan: Plan; readonly json: string } | { readonly redraw: string; readonly out: string };

interface Flags {
  readonly config: string;
  readonly only?: readonly string[];
  readonly runs?: number;
  readonly seconds?: number;
  readonly warmup?: number;
  readonly quick?: true;
  readonly stretch?: true;
  readonly members: Members;
  readonly out: string;
  readonly nodeArgs: readonly string[];
  readonly json: string;
  readonly redraw?: string;
}

const EXAMPLES = `
Examples:
  npm run slo
  npm run slo -- --only steady,peak --runs 3 --seconds 10
  npm run slo -- --members 3
  npm run slo -- --stretch
  npm run slo -- --quick

Exits with 0 if every target was met, with 1 if a target was missed or a run died
or was unsafe, and with 78 if the settings are invalid. docs/reference/slo.md
explains slo.yaml and the report.`;

function newProgram(root: string): Command {
  const number =
    (least: number, isWhole: boolean) =>
    (text: string): number => {
      const value = Number(text);
      if (value >= least && (!isWhole || Number.isInteger(value))) return value;
      throw new ConfigError(`${text} is not a ${isWhole ? 'whole ' : ''}number of ${least} or more`);
    };
  const words = (text: string): string[] => text.split(/[\s,]+/).filter((word) => word !== '');
  return scenarioCommand('slo')
    .description('Checks the service levels of slo.yaml against etcd and Holdfast, and writes a report.')
    .option('--config <file>', 'profiles and targets', resolve(root, 'loadtest', 'slo.yaml'))
    .option('--only <profile,…>', 'run only these profiles; stretch profiles are allowed too', words)
    .option('--stretch', 'run all profiles, with the tighter targets of the stretch goals')
    .addOption(membersOption())
    .option('--runs <n>', 'runs of each profile, interleaved (default: from the file)', number(1, true))
    .option('--seconds <s>', 'measured time of a run (default: from the file)', number(1, false))
    .option('--warmup <s>', 'warm-up before each run (default: from the file)', number(0, false))
    .option('--quick', 'smoke test: one short run at a low rate; no target is judged')
    .option(
      '--out <folder>',
      'output folder for slo.json, slo.html and figures',
      resolve(root, 'reports', 'slo'),
    )
    .option('--node-args <flags>', 'Node.js flags for Holdfast, such as --cpu-prof', words, [])
    .option('--redraw <slo.json>', 'regenerate the report from saved results, without measuring')
    .allowExcessArguments(false)
    .addHelpText('after', EXAMPLES)
    .exitOverride();
}

/**
 * @param root the folder that contains package.json
 * @returns undefined if only the help was requested
 * @throws ConfigError if a flag or the file is invalid
 */
export function readArguments(args: readonly string[], root: string): Task | undefined {
  const program = newProgram(root).configureOutput({ writeErr: () => {} });
  let flags: Flags;
  try {
    flags = program.parse(args, { from: 'user' }).opts<Flags>();
  } catch (error) {
    if (!(error instanceof CommanderError)) throw error;
    if (error.exitCode === 0) return undefined;
    throw new ConfigError(error.message.replace(/^error: /, ''));
  }
  const out = resolve(flags.out);
  if (flags.redraw !== undefined) return { redraw: resolve(flags.redraw), out };
  const isStretch = flags.stretch === true;
  const config = readSloConfig(flags.config, isStretch);
  const isQuick = flags.quick === true;
  const { seconds, warmup, members, nodeArgs } = flags;
  const profiles = chosen(config.profiles, flags)
    .map((profile) => (isQuick ? quick(profile, config.quick) : profile))
    .map((profile) => ({
      ...profile,
      seconds: seconds ?? profile.seconds,
      warmupSeconds: warmup ?? profile.warmupSeconds,
    }));
  const runs = flags.runs ?? (isQuick ? 1 : config.runs);
  // Reports are shared, so they must not contain absolute paths.
  const shown = relative(root, resolve(flags.config));
  return {
    plan: { config: shown, runs, profiles, isQuick, isStretch, members, out, nodeArgs },
    json: flags.json,
  };
}

function chosen(profiles: readonly Profile[], { only, stretch, config: file }: Flags): readonly Profile[] {
  if (only === undefined) {
    const selected = profiles.filter((profile) => stretch === true || profile.stretch !== true);
    if (selected.length === 0)
      throw new ConfigError(`${file} has only stretch profiles; use --stretch or --only`);
    return selected;
  }
  const names = profiles.map(({ name }) => name);
  const unknown = only.find((name) => !names.includes(name));
  if (unknown !== undefined) {
    throw new ConfigError(`${file} has no profile ${unknown}; allowed: ${names.join(', ')}`);
  }
  if (only.length === 0) throw new ConfigError('--only names no profile');
  return profiles.filter(({ name }) => only.includes(name));
}

/** Turns `spin` off, because it would take a whole core from other tests. */
function quick(profile: Profile, settings: QuickSettings): Profile {
  const { rate, seconds, warmupSeconds, sockets, names, clients } = settings;
  return {
    ...profile,
    spin: false,
    rate: Math.min(profile.rate, rate),
    seconds,
    warmupSeconds,
    sockets: Math.min(profile.sockets ?? sockets, sockets),
    names: Math.min(profile.names ?? names, names),
    clients: Math.min(profile.clients ?? clients, clients),
  };
}
