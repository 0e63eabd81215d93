/** Turns the command line and slo.yaml into a plan. */
import { dirname, relative, resolve } from 'node:path';
import { ConfigError } from '../../src/platform/config/error.ts';
import { dataFile } from '../data-files.ts';
import { readWorkload, workloadIn } from '../workload.ts';
import { readSloConfig, type Profile, type QuickSettings } from './config.ts';
import type { SloFlags } from './flags.ts';
import type { Members } from './members.ts';

const SUPPLIED = 'loadtest/slo.yaml';
/** The only profile that a running cluster gets without being named. */
const DEFAULT_PROFILE = 'steady';

export interface Plan {
  /** The path of the configuration file, relative to the working directory. */
  readonly config: string;
  /** The folder of that file, where the paths of its workloads start. */
  readonly folder: string;
  /** Whether it is the user's file instead of the supplied one. */
  readonly isOwnConfig: boolean;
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

/** @throws ConfigError if a flag or the file is invalid */
export function planOf(flags: SloFlags): Plan {
  const out = resolve(flags.out);
  const isStretch = flags.stretch === true;
  const path = flags.config ?? dataFile('slo.yaml');
  const config = readSloConfig(path, isStretch);
  const isQuick = flags.quick === true;
  const { seconds, warmup, members, nodeArgs } = flags;
  const profiles = chosen(config.profiles, flags)
    .map((profile) => (isQuick ? quick(profile, config.quick) : profile))
    .map((profile) => ({
      ...profile,
      ...(flags.routing && { routing: flags.routing }),
      ...(flags.processes !== undefined && { processes: flags.processes }),
      seconds: seconds ?? profile.seconds,
      warmupSeconds: warmup ?? profile.warmupSeconds,
    }));
  const folder = dirname(path);
  // An invalid workload must end the command before any load.
  for (const { workload } of profiles) readWorkload(workloadIn(folder, workload));
  const runs = flags.runs ?? (isQuick ? 1 : config.runs);
  // Reports are shared, so they must not contain absolute paths.
  const shown = flags.config === undefined ? SUPPLIED : relative('.', flags.config);
  return {
    config: shown,
    folder,
    isOwnConfig: flags.config !== undefined,
    runs,
    profiles,
    isQuick,
    isStretch,
    members,
    out,
    nodeArgs,
  };
}

function chosen(
  profiles: readonly Profile[],
  { only, stretch, url, config: file = SUPPLIED }: SloFlags,
): readonly Profile[] {
  if (only === undefined) {
    const usual = profiles.filter(({ name }) => name === DEFAULT_PROFILE);
    if (url !== undefined && usual.length > 0) return usual;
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
