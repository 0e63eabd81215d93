/** The load driver's command line. */
import { Command } from 'commander';
import { choice, integer } from '../src/cli/flag-values.ts';
import { ConfigError } from '../src/platform/config/error.ts';
import { apiKeyOption, withApiKey } from './api-key.ts';
import type { StepLimits } from './schedule/knee.ts';
import { PROFILES, stretchesOf, type ProfileName } from './schedule/profile.ts';
import { secondsOf } from './schedule/rate.ts';
import type { Protocol } from './results/result.ts';
import { isForFrames, newRunName, type LoadSettings } from './settings.ts';
import { readWorkload, workloadNames, type Step, type Workload } from './workload.ts';

export interface Options {
  readonly settings: LoadSettings;
  readonly processes: number;
  /** Where the result is written as JSON; `-` is standard output. */
  readonly json: string | undefined;
  /** The criteria for sustaining a step of the step profile. */
  readonly limits: StepLimits;
}

/** Defaults for settings that neither a flag nor the workload file specifies. */
const RATE = 66_667;
const NAMES = 131_072;
const SOCKETS = 8;
/** HTTP needs more connections, because each carries only one or a few requests at a time. */
const HTTP_SOCKETS = 128;
const OPS_PER_FRAME = 64;
/** The default number of clients of the general engine. */
const CLIENTS = 4_096;

interface Flags {
  readonly url: string;
  readonly apiKey?: string;
  readonly workload: string;
  readonly protocol?: Protocol;
  readonly profile?: ProfileName;
  readonly rate?: number;
  readonly from?: number;
  readonly to?: number;
  readonly steps?: number;
  readonly seconds?: number;
  readonly inFlight?: number;
  readonly warmup: number;
  readonly sockets?: number;
  readonly opsPerFrame?: number;
  readonly names?: number;
  readonly namesFile?: string;
  readonly ownersFile?: string;
  readonly shareNames?: true;
  readonly clients?: number;
  readonly hold?: number;
  readonly ttl?: number;
  readonly pipelining: number;
  readonly spin?: true;
  readonly sentOnce: boolean;
  readonly drain: number;
  readonly processes: number;
  readonly p95: number;
  readonly achieved: number;
  readonly json?: string;
}

const EXAMPLES = `
Examples:
  npm run load -- --url ws://127.0.0.1:7420
  npm run load -- --workload hot-names --rate 20000 --processes 2 --share-names
  npm run load -- --workload mine.yaml --protocol http
  npm run load -- --profile step --from 50000 --to 1000000 --steps 20 --p95 25

Exits with 1 if an op failed, a lock had two holders or a fencing token did not rise.
docs/reference/load.md explains the workload files, the profiles and the figures.`;

function newProgram(): Command {
  const about = workloadNames().map((name) => `  ${name.padEnd(21)}${readWorkload(name).about}`);
  const number = (text: string): number => {
    const value = Number(text);
    if (Number.isFinite(value) && value >= 0) return value;
    throw new ConfigError(`${text} is not a number of 0 or more`);
  };
  return new Command('load')
    .description(`Open-model load for a Holdfast server.\n\nWorkloads:\n${about.join('\n')}`)
    .option(
      '--url <url>',
      'server URL, or several separated by commas; ws://:KEY@host:port sends an API key',
      'ws://127.0.0.1:7420',
    )
    .addOption(apiKeyOption())
    .option('--workload <name|file>', 'a workload listed above, or a YAML file', 'acquire-release')
    .addOption(choice('--protocol <p>', 'default: binary', ['binary', 'json', 'http']))
    .addOption(choice('--profile <p>', 'rate over time, default: steady', PROFILES))
    .option('--rate <ops/s>', `total over all processes (default: from the workload, or ${RATE})`, number)
    .option('--from <ops/s>', 'ramp, step: initial rate (default: a tenth of the final rate)', number)
    .option('--to <ops/s>', 'ramp, step: final rate (default: --rate); peak: rate during the peak', number)
    .option('--steps <n>', 'step: number of steps (default: 10)', number)
    .option('--seconds <s>', 'measured time (default: 30; soak: an hour; step: 10 per step)', number)
    .option(
      '--in-flight <ops>',
      'instead of a rate, a closed loop with this many ops in flight',
      integer(1, 1e7),
    )
    .option('--warmup <s>', 'warm-up at the initial rate, not measured', number, 2)
    .option(
      '--sockets <n>',
      `connections (default: from the workload, or ${SOCKETS}; HTTP: ${HTTP_SOCKETS})`,
      number,
    )
    .option('--ops-per-frame <n>', `ops per frame (default: from the workload, or ${OPS_PER_FRAME})`, number)
    .option('--names <n>', `distinct locks (default: from the workload, or ${NAMES})`, number)
    .option('--names-file <file>', 'read the lock names from this file: one per line, all the same length')
    .option(
      '--owners-file <file>',
      'report forwarded reads separately; one line per name: the index of its owner in --url',
    )
    .option('--share-names', 'make all driver processes use the same locks')
    .option('--clients <n>', 'clients of the general engine (default: from the workload)', number)
    .option('--hold <ms>', 'override the time from grant to release', number)
    .option('--ttl <ms>', 'override the TTL of the locks', number)
    .option('--pipelining <n>', 'HTTP: requests in flight per connection', number, 1)
    .option('--spin', 'busy-poll the clock: uses a whole core, but avoids up to 1 ms of send lag')
    .option('--no-sent-once', 'never say in a release that its acquire was sent only once')
    .option('--drain <s>', 'at the end, how long to wait for a server that makes no progress', number, 10)
    .option('--processes <n>', 'driver processes', number, 1)
    .option('--p95 <ms>', 'step: maximum P95 for a step to count as sustained', number, 25)
    .option(
      '--achieved <0–1>',
      'step: minimum share of completed ops for a step to count as sustained',
      number,
      0.99,
    )
    .option('--json <file>', 'write the result to this file (- for standard output)')
    .addHelpText('after', EXAMPLES);
}

/** @throws ConfigError if a flag or the workload file is invalid */
export function readOptions(args: readonly string[]): Options {
  const flags = newProgram().parse(args, { from: 'user' }).opts<Flags>();
  const workload = withFlags(readWorkload(flags.workload), flags);
  const { defaults } = workload;
  const profile = flags.profile ?? defaults.profile ?? 'steady';
  const stretches = stretchesOf({
    profile,
    rate: flags.rate ?? defaults.rate ?? RATE,
    seconds: flags.seconds ?? defaults.seconds,
    from: flags.from ?? defaults.from,
    to: flags.to ?? defaults.to,
    steps: flags.steps ?? defaults.steps,
  });
  if (stretches.some(({ from, to, seconds }) => from <= 0 || to <= 0 || seconds <= 0)) {
    throw new ConfigError('rates and times must be above 0');
  }
  const protocol = flags.protocol ?? defaults.protocol ?? 'binary';
  const size = sizeOf(flags, workload, protocol);
  const settings: LoadSettings = {
    ...size,
    url: flags.url
      .split(',')
      .map((url) => withApiKey(url, flags.apiKey))
      .join(','),
    workload,
    protocol,
    profile,
    stretches,
    inFlight: flags.inFlight,
    seconds: secondsOf(stretches),
    warmupSeconds: flags.warmup,
    namesFile: flags.namesFile,
    ownersFile: flags.ownersFile,
    run: newRunName(),
    areNamesShared: flags.shareNames === true,
    pipelining: flags.pipelining,
    isSpinning: flags.spin === true,
    usesSentOnce: flags.sentOnce,
    drainSeconds: flags.drain,
    process: 0,
    processes: 1,
  };
  checkSettings(settings);
  const limits = {
    p95Ms: flags.p95,
    achieved: flags.achieved,
    isRejectable: workload.expect.length > 0,
  };
  return { settings, processes: flags.processes, json: flags.json, limits };
}

function sizeOf(
  flags: Flags,
  workload: Workload,
  protocol: Protocol,
): Pick<LoadSettings, 'sockets' | 'opsPerFrame' | 'names' | 'clients'> {
  const { defaults, popularity, parts } = workload;
  const sockets = flags.sockets ?? defaults.sockets ?? (protocol === 'http' ? HTTP_SOCKETS : SOCKETS);
  const opsPerFrame = protocol === 'http' ? 1 : (flags.opsPerFrame ?? defaults.opsPerFrame ?? OPS_PER_FRAME);
  const wanted = flags.names ?? defaults.names ?? NAMES;
  const clients =
    flags.clients ?? defaults.clients ?? (popularity === 'own' ? Math.min(wanted, CLIENTS) : CLIENTS);
  if (popularity !== 'own') return { sockets, opsPerFrame, names: wanted, clients };
  const atOnce = Math.max(...parts.flatMap(({ before, cycle }) => [...before, ...cycle].map(timesOf)));
  const isFast = isForFrames({ protocol, workload });
  return { sockets, opsPerFrame, names: isFast ? wanted : Math.max(wanted, clients * atOnce), clients };
}

function timesOf(step: Step): number {
  return step.call === 'acquire' ? step.times : 1;
}

function checkSettings({ url, protocol, workload, areNamesShared, inFlight, profile }: LoadSettings): void {
  if (inFlight !== undefined && profile !== 'steady' && profile !== 'soak') {
    throw new ConfigError(
      `--in-flight has no rate for the profile ${profile} to change; allowed: steady or soak`,
    );
  }
  if (protocol === 'http' && url.includes(',')) {
    throw new ConfigError('several servers need WebSockets; allowed: --protocol binary or json');
  }
  if (areNamesShared && workload.popularity === 'own') {
    throw new ConfigError('--share-names is for workloads whose popularity is uniform or zipf');
  }
}

/** Applies `--hold` and `--ttl` to the workload. */
function withFlags(workload: Workload, { hold, ttl }: Flags): Workload {
  const change = <T extends Step>(step: T): T => {
    if (step.call === 'hold') return hold === undefined ? step : { ...step, ms: [hold, hold] };
    return ttl === undefined ? step : { ...step, ttlMs: ttl };
  };
  const parts = workload.parts.map(({ weight, before, cycle, after }) => ({
    weight,
    before: before.map(change),
    cycle: cycle.map(change),
    after: after.map(change),
  }));
  return { ...workload, parts };
}
