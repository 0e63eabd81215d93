/** Turns the load driver's flags into its settings. */
import { Command } from 'commander';
import { ConfigError } from '../src/platform/config/error.ts';
import type { Drive } from './drive.ts';
import { addLoadFlags, type LoadFlags, RATE } from './flags.ts';
import { parseFlags } from './shared-flags.ts';
import { readServers } from './transport/target.ts';
import { stretchesOf } from './schedule/profile.ts';
import { scaled, secondsOf } from './schedule/rate.ts';
import { demandOf } from './schedule/demand.ts';
import { sizeOf } from './size.ts';
import { hasSharedPool } from './steps.ts';
import { warningsOf } from './warnings.ts';
import { newRunName, socketsFor, type LoadSettings } from './settings.ts';
import { readWorkload, workloadNames, type Step, type Workload } from './workload.ts';

/** Only `npm run load` has a default address. */
const LOCAL_URL = 'ws://127.0.0.1:7420';

export function workloadsHelp(): string {
  const lines = workloadNames().map((name) => `  ${name.padEnd(21)}${readWorkload(name).about}`);
  return `\nWorkloads:\n${lines.join('\n')}`;
}

export function readFlags(args: readonly string[]): LoadFlags {
  return parseFlags(addLoadFlags(new Command('load').addHelpText('after', workloadsHelp)), args);
}

/** @throws ConfigError if a flag or the workload file is invalid */
export function optionsOf(flags: LoadFlags): Drive {
  const { url = LOCAL_URL, processes = 1, drivers = 1, startAt } = flags;
  if (drivers > 1 && startAt === undefined) throw new ConfigError('--drivers needs --start-at');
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
  const inFlight = flags.inFlight && Math.ceil(flags.inFlight / drivers);
  const isRateCapped = inFlight !== undefined && flags.rate !== undefined;
  const setupRate =
    flags.setupRate ?? (inFlight === undefined || isRateCapped ? stretches[0].from : undefined);
  const load = {
    ...{ workload, protocol, profile, inFlight, isRateCapped },
    stretches: scaled(stretches, 1 / drivers),
    setupRate: setupRate && setupRate / drivers,
  };
  const size = sizeOf(flags, load);
  const route = { servers: readServers({ ...flags, url }), isRouted: flags.routing === 'direct' };
  if (route.isRouted && protocol !== 'binary')
    throw new ConfigError(`--routing direct needs the binary protocol, not ${protocol}`);
  const settings: LoadSettings = {
    ...load,
    ...size,
    ...route,
    sockets: socketsFor(route, size.sockets),
    prefix: flags.prefix,
    seconds: secondsOf(stretches),
    warmupSeconds: flags.warmup,
    namesFile: flags.namesFile,
    ownersFile: flags.ownersFile,
    run: newRunName(),
    // A copy of a part's hot locks in each process would hide their contention.
    areNamesShared: flags.shareNames === true || hasSharedPool(workload),
    pipelining: flags.pipelining,
    isSpinning: flags.spin === true,
    usesSentOnce: flags.sentOnce,
    drainSeconds: flags.drain,
    process: 0,
    processes: 1,
  };
  checkSettings(settings);
  const limits = { p95Ms: flags.p95, achieved: flags.achieved };
  const demand = demandOf(settings, processes);
  const warnings = warningsOf(flags, settings, demand);
  return { settings, processes, limits, demand, warnings, startAt, readsMetrics: flags.metrics };
}

function checkSettings({ workload, areNamesShared, inFlight, profile }: LoadSettings): void {
  if (inFlight !== undefined && profile !== 'steady' && profile !== 'soak') {
    throw new ConfigError(
      `--in-flight has no rate for the profile ${profile} to change; allowed: steady or soak`,
    );
  }
  if (areNamesShared && workload.popularity === 'own' && !hasSharedPool(workload)) {
    throw new ConfigError('--share-names is for workloads whose popularity is uniform or zipf');
  }
}

/** Applies `--hold` and `--ttl` to the workload. */
function withFlags(workload: Workload, { hold, ttl }: LoadFlags): Workload {
  const change = <T extends Step>(step: T): T => {
    if (step.call === 'hold') return hold === undefined ? step : { ...step, ms: [hold, hold] };
    return ttl === undefined ? step : { ...step, ttlMs: ttl };
  };
  const parts = workload.parts.map(({ before, cycle, after, ...others }) => ({
    ...others,
    before: before.map(change),
    cycle: cycle.map(change),
    after: after.map(change),
  }));
  return { ...workload, parts };
}
