/** Finds the flags and settings of a run that have no effect, or another one than the user may expect. */
import { ConfigError } from '../src/platform/config/error.ts';
import { type LoadFlags, OPS_PER_FRAME } from './flags.ts';
import { readNames } from './names.ts';
import { poolsOf } from './pools.ts';
import { digits, whole } from './report/text.ts';
import { type Demand, grantsPerSecond } from './results/demand.ts';
import { sum } from './results/statistics.ts';
import { settleSecondsOf } from './schedule/knee.ts';
import { opsUntil, type Stretch } from './schedule/rate.ts';
import { isForFrames, type LoadSettings, setupSecondsOf, share } from './settings.ts';
import { flagOf } from './shared-flags.ts';
import { heldAfter, setupTtlMs, stepsOf } from './steps.ts';
import { obstaclesOf } from './verdict/delivery.ts';
import { type Defaults, isWorkloadFile } from './workload.ts';

type Setting = keyof Defaults & keyof LoadFlags;

/** @throws ConfigError if an ignored rate would leave the user with a higher load than that */
export function warningsOf(flags: LoadFlags, settings: LoadSettings, demand: Demand): string[] {
  const warnings = [
    ...settings.workload.warnings,
    ...ofRates(flags, settings),
    ...ofSize(flags, settings),
    ...ofPools(flags, settings, demand),
    ...ofFlags(flags, settings),
    ...ofSetup(settings),
    ...foreseenObstacles(settings, demand).map((obstacle) => `the result may be inconclusive: ${obstacle}`),
  ];
  return [...new Set(warnings.filter((warning) => typeof warning === 'string'))];
}

/** Names a setting as the user gave it. The defaults of a built-in workload are not the user's. */
function nameOf(setting: Setting, flags: LoadFlags, { workload }: LoadSettings): string | undefined {
  if (flags[setting] !== undefined) return flagOf(setting);
  const isInFile = isWorkloadFile(flags.workload) && workload.defaults[setting] !== undefined;
  return isInFile ? `the workload's "${setting}"` : undefined;
}

function ofRates(flags: LoadFlags, settings: LoadSettings): unknown[] {
  const { profile, stretches, workload, seconds, isRateCapped } = settings;
  const { defaults } = workload;
  const climbs = profile === 'ramp' || profile === 'step';
  const isIgnored = {
    from: !climbs,
    to: climbs ? profile === 'step' && stretches.length === 1 : profile !== 'peak',
    steps: profile !== 'step',
    rate: climbs && (flags.to ?? defaults.to) !== undefined,
  };
  const ignored = (['from', 'to', 'steps', 'rate'] as const).filter((setting) => isIgnored[setting]);
  const highest = (flags.drivers ?? 1) * Math.max(...stretches.flatMap(({ from, to }) => [from, to]));
  // A flag overrides the file, so it is the flags that say how much load the user accepts, if they say anything.
  const source = (flags.rate ?? flags.from ?? flags.to ?? flags.profile) === undefined ? defaults : flags;
  const limit = (['to', 'rate', 'from'] as const).find((setting) => source[setting] !== undefined);
  const isUnused =
    limit !== undefined &&
    (isIgnored[limit] || (limit === 'to' && profile === 'peak' && source.rate === undefined));
  if (isUnused && highest > source[limit]! * (1 + 1e-9))
    throw new ConfigError(
      `${nameOf(limit, flags, settings) ?? limit} is ${whole(source[limit]!)} ops/s, but the profile ${profile} would send ` +
        `${whole(highest)}; ${climbs ? 'set --to' : 'set --rate, or add --profile ramp or --profile step'}`,
    );
  const givenSeconds = flags.seconds ?? defaults.seconds ?? seconds;
  return [
    ...ignored.map((setting) => {
      const name = nameOf(setting, flags, settings);
      const cause =
        setting === 'rate'
          ? 'beside "to"'
          : climbs && setting === 'to'
            ? 'with one step'
            : `with the profile ${profile}`;
      return name && `${name} has no effect ${cause}`;
    }),
    Math.abs(givenSeconds - seconds) > 1e-6 &&
      `the run takes ${seconds} s, not --seconds ${givenSeconds}, because a step takes whole seconds and at least two`,
    isRateCapped && 'with --in-flight, --rate is only a maximum',
    settings.inFlight !== undefined &&
      !isRateCapped &&
      nameOf('rate', flags, settings) &&
      `the workload's "rate" has no effect with --in-flight`,
  ];
}

function ofSize(flags: LoadFlags, settings: LoadSettings): unknown[] {
  const { workload, protocol, names, clients, opsPerFrame, namesFile, stretches } = settings;
  const { defaults, parts, popularity } = workload;
  const isFast = isForFrames(settings);
  const [ofNames, ofClients, ofFrame] = (['names', 'clients', 'opsPerFrame'] as const).map((setting) =>
    nameOf(setting, flags, settings),
  );
  const [givenNames, givenFrame] = [flags.names ?? defaults.names, flags.opsPerFrame ?? defaults.opsPerFrame];
  const lines = namesFile === undefined ? undefined : (flags.names ?? readNames(namesFile).length);
  const kept = clients * Math.max(...parts.map(({ before }) => heldAfter(before)));
  const acquiresMore = parts.some(({ cycle }) => cycle.some(({ call }) => call === 'acquire'));
  const isSameRate = stretches.every(({ from }) => from === stretches[0].from);
  return [
    ofClients && isFast && `${ofClients} has no effect, because this workload has one client for each name`,
    ofClients &&
      !isFast &&
      clients !== (flags.clients ?? defaults.clients) &&
      `${ofClients} is changed to ${whole(clients)}`,
    ofFrame && protocol === 'http' && `${ofFrame} has no effect over HTTP`,
    ofFrame &&
      protocol !== 'http' &&
      opsPerFrame !== givenFrame &&
      `${ofFrame} is lowered to ${opsPerFrame}, to fit the ops in flight or the names`,
    !isSameRate &&
      isFast &&
      givenFrame === undefined &&
      opsPerFrame < OPS_PER_FRAME &&
      `the ops per frame are lowered from ${OPS_PER_FRAME} to ${opsPerFrame}, to follow the lowest rate; smaller frames cost the servers more`,
    lines !== undefined &&
      names < lines &&
      `only ${whole(names)} of the ${whole(lines)} names are used, to fit the workload's "names" or whole frames`,
    ofNames &&
      lines === undefined &&
      names > givenNames! &&
      `${ofNames} is raised to ${whole(names)}, because each of the ${whole(clients)} clients needs its own`,
    ofNames &&
      !isFast &&
      popularity === 'own' &&
      kept > 0 &&
      kept < names &&
      !acquiresMore &&
      `${ofNames} has no effect beyond the ${whole(kept)} locks that the clients acquire in their setup`,
  ];
}

function ofPools(flags: LoadFlags, settings: LoadSettings, { hottest }: Demand): unknown[] {
  const { parts } = settings.workload;
  const { processes = 1, drivers = 1, namesFile } = flags;
  const copies = settings.areNamesShared ? 1 : processes;
  const rateMax = hottest ? grantsPerSecond(hottest, 0) / hottest.acquiresPerOp : Infinity;
  return [
    // A short run can meet its targets before the queue is long.
    settings.inFlight === undefined &&
      settings.stretches.some(({ from, to }) => Math.max(from, to) > rateMax) &&
      `the hold time of the hottest lock allows at most ${digits(rateMax * drivers)} ops/s; above that, its queue keeps growing`,
    flags.names !== undefined &&
      parts.every(({ pool }) => pool) &&
      '--names has no effect, because every part has its own',
    ...poolsOf(share(settings, processes)[0]).map(
      ({ parts: [part], count }) =>
        count > Math.ceil((part.pool?.names ?? Infinity) / copies) &&
        `"names" of part ${parts.indexOf(part) + 1} is raised to ${whole(count * copies)}, because each client ` +
          'needs its own; for clients that contend, set "popularity"',
    ),
    hottest &&
      drivers > 1 &&
      namesFile === undefined &&
      `each of the ${drivers} drivers has its own names, so a lock gets only one driver's acquires`,
  ];
}

function ofFlags(flags: LoadFlags, settings: LoadSettings): unknown[] {
  const { workload, protocol } = settings;
  const has = (...calls: string[]): boolean => stepsOf(workload).some(({ call }) => calls.includes(call));
  const isHttp = protocol === 'http';
  return [
    flags.hold !== undefined &&
      !has('hold') &&
      '--hold has no effect, because the workload has no "hold" step',
    flags.ttl !== undefined &&
      !has('acquire', 'session.open') &&
      '--ttl has no effect, because the workload acquires nothing',
    flags.setupRate !== undefined &&
      workload.parts.every(({ before }) => before.length === 0) &&
      '--setup-rate has no effect, because the workload has no "before"',
    flags.pipelining !== 1 && !isHttp && '--pipelining has no effect without --protocol http',
    !flags.sentOnce &&
      (isHttp || !has('release')) &&
      '--no-sent-once has no effect without releases over WebSocket',
    workload.events && isHttp && `the workload's "events" has no effect over HTTP`,
    flags.shareNames && (flags.processes ?? 1) === 1 && '--share-names has no effect with one process',
    flags.ownersFile !== undefined &&
      (isForFrames(settings) || !has('get', 'cached')) &&
      '--owners-file has no effect, except on reads of shared names or over JSON or HTTP',
    flags.namesFile !== undefined &&
      (flags.drivers ?? 1) > 1 &&
      workload.popularity === 'own' &&
      'the drivers will contend for the names of --names-file, unless each has its own file',
  ];
}

function ofSetup(settings: LoadSettings): unknown[] {
  const { workload, seconds, warmupSeconds } = settings;
  const ttlSeconds = setupTtlMs(workload) / 1000;
  const setupSeconds = setupSecondsOf(settings);
  const isKept = workload.parts.every(
    ({ before, cycle }) =>
      before.length === 0 ||
      cycle.some(({ call }) => ['renew', 'release', 'session.keepalive'].includes(call)),
  );
  return [
    // A lock can wait for one round of renewals before the start, and one after it.
    2 * setupSeconds > ttlSeconds &&
      `the setup takes ${whole(setupSeconds)} s at this rate, so its locks can expire; lower --names, or raise --ttl or --setup-rate`,
    !isKept &&
      warmupSeconds + seconds > ttlSeconds &&
      `the setup's locks expire during the run, because their TTL is ${ttlSeconds} s and no cycle renews them`,
  ];
}

function foreseenObstacles(
  { stretches, inFlight, profile, seconds }: LoadSettings,
  demand: Demand,
): string[] {
  const slack = sum(Object.values(demand.slack));
  const ofStep = (step: Stretch): string[] => {
    const warmupSeconds = settleSecondsOf(step, demand.cycleSeconds);
    const judged = step.seconds - warmupSeconds;
    return obstaclesOf({
      planned: step.from * judged,
      seconds: judged,
      demand: { ...demand, warmupSeconds },
      slack,
      isStep: true,
    });
  };
  if (profile === 'step') return stretches.flatMap(ofStep);
  const planned = inFlight === undefined ? opsUntil(stretches, seconds) : undefined;
  return obstaclesOf({ planned, seconds, demand, slack, isStep: false });
}
