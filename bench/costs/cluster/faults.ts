/**
 * `npm run bench -- faults`: measures how long locks are unavailable during failures, with three processes on
 * two three-member etcd clusters. It has these parts:
 *
 *   kill, freeze   the time until the slots of a killed or frozen process are served again
 *   loaded         like kill, but after and during a steady load, so that the successor has a journal to replay
 *   aged           like kill, but after many unbatched ops, as in a quiet service that has run for a long time
 *   events         under load, processes and etcd members are killed, frozen and restarted one after
 *                  another: the longest pauses, rejected requests, unknown outcomes and safety violations
 *   busy           evictions while busy loops compete for the CPU; not run by default
 *   restart        a single process, restarted after SIGTERM and after kill -9
 *
 * It exits with 1 if there was a violation. test/e2e/chaos/processes.etcd.leases.full.test.ts runs a short version of
 * `events`.
 */
import { processors } from '../../../loadtest/report/machine.ts';
import { printToStderr } from '../../../src/cli/dev/programs/provide.ts';
import { LIMITS } from '../../../src/platform/limits.ts';
import { type EventReport, Faults, faultTable } from '../../../harness/chaos/faults.ts';
import { HeldLocks } from '../../../harness/chaos/held-locks.ts';
import type { Cluster } from '../../../harness/servers/cluster.ts';
import type { Processes } from '../../../harness/servers/processes.ts';
import { aged } from './aged.ts';
import { failover, type Figure, figureLine, overload, restart } from './failover.ts';
import { namesAmong, number, runScenario, scenarioCommand } from '../../runner/scenario.ts';
import { programOption, versionOf } from '../../runner/versions.ts';
import { startSystem } from '../../system/system.ts';

const PARTS = ['kill', 'freeze', 'aged', 'loaded', 'events', 'busy', 'restart'];
const DEFAULT_PARTS = PARTS.filter((part) => part !== 'busy');

type Counts = 'held' | 'runs' | 'processes' | 'shards' | 'agedOps' | 'busyLoops' | 'groups' | 'contenders';
type RatesAndTimes = 'rate' | 'loadRate' | 'loadSeconds' | 'busySeconds' | 'down' | 'away' | 'calm';

interface Options extends Readonly<Record<Counts | RatesAndTimes, number>> {
  readonly only: readonly string[];
  readonly program: string;
  readonly members: 1 | 3;
  readonly short: boolean;
}

const CONTENDED = 60;

/** The longest acceptable pause of a slot, keyed by a substring of the event's name. */
const PAUSE_TARGETS_MS: Readonly<Record<string, number>> = {
  'kill -9 of': 1_000,
  'frozen past its lease': 2_500,
  'leader of': 5_000,
  'a member of': 2_000,
  'rolling restart': 2_000,
};

function slowLines({ event, slotPauseMs }: EventReport): string[] {
  const [, targetMs = Infinity] =
    Object.entries(PAUSE_TARGETS_MS).findLast(([words]) => event.includes(words)) ?? [];
  if (slotPauseMs <= targetMs) return [];
  return [`SLOW (${event}): a slot paused for ${slotPauseMs.toFixed(0)} ms; the target is ${targetMs} ms`];
}

const command = scenarioCommand('faults')
  .option('--only <parts>', `some of ${PARTS.join(', ')}`, namesAmong(PARTS), DEFAULT_PARTS)
  .option('--held <n>', 'locks that are held all the time', number, 100_000)
  .option('--runs <n>', 'repetitions of kill, freeze, aged, loaded and restart', number, 5)
  .option('--load-rate <ops/s>', 'load in the part loaded', number, 66_667)
  .option('--load-seconds <s>', 'how long it runs before each kill', number, 70)
  .option('--aged-ops <n>', 'unbatched ops before each kill in the part aged', number, 60_000)
  .addOption(programOption())
  .option('--busy-loops <n>', 'competing processes in the part busy', number, 4)
  .option('--busy-seconds <s>', 'duration of the part busy', number, 600)
  .option('--processes <n>', 'Holdfast processes', number, 3)
  .option('--shards <n>', 'etcd clusters', number, 2)
  .option('--members <n>', 'members of each etcd cluster, 1 or 3; the part events needs 3', number, 3)
  .option('--rate <n>', 'locks acquired and released per second in the background', number, 500)
  .option('--groups <n>', 'slots whose pauses are measured separately', number, 96)
  .option('--contenders <n>', `clients that compete for ${CONTENDED} locks`, number, 180)
  .option('--down <s>', 'how long a killed server stays down', number, 8)
  .option('--away <s>', 'how long the etcd member stays down', number, 15)
  .option('--calm <s>', 'quiet time before and after each event', number, 3)
  .option('--short', 'kill only one process instead of each in turn', false)
  .parse();

async function events(options: Options, cluster: Cluster, processes: Processes): Promise<Faults> {
  const faults = new Faults({
    processes,
    shards: cluster.shards,
    requestTimeoutMs: LIMITS.requestTimeoutMsDefault,
    rate: options.rate,
    groups: options.groups,
    contenders: options.contenders,
    contended: CONTENDED,
    downMs: options.down * 1_000,
    memberAwayMs: options.away * 1_000,
    calmMs: options.calm * 1_000,
    short: options.short,
    say: printToStderr,
  });
  await faults.run();
  return faults;
}

function eventLines(options: Options, { reports, claims }: Faults, { places }: Processes): string[] {
  return [
    `${2 * options.rate} ops/s in the background, one lock per slot every ${Math.round((1_000 * options.groups) / options.rate)} ms; ` +
      `${claims} contended claims`,
    faultTable(
      reports,
      places.map((place) => place.name),
    ),
    ...reports.flatMap(slowLines),
    ...reports.flatMap(({ event, violations }) => violations.map((one) => `VIOLATION (${event}): ${one}`)),
  ];
}

async function run(options: Options, parent: Cluster): Promise<object> {
  const { only, runs, members, shards } = options;
  const { program } = await versionOf(options.program);
  const system = await startSystem(parent, { shards, members, processes: options.processes, program });
  const { cluster } = system;
  const processes = system.processes!;
  const [first, ...others] = processes.places;
  const held = await HeldLocks.acquire(first.wsUrl, 'held', options.held);
  const figures: Figure[] = [];
  for (const fault of ['kill', 'freeze'] as const)
    if (only.includes(fault)) figures.push(...(await failover(fault, system, held, runs)));
  if (only.includes('aged')) figures.push(...(await aged(system, held, runs, options.agedOps)));
  const load = { rate: options.loadRate, seconds: options.loadSeconds };
  if (only.includes('loaded')) figures.push(...(await failover('kill', system, held, runs, load)));
  const faults = only.includes('events') ? await events(options, cluster, processes) : undefined;
  if (only.includes('busy')) figures.push(...(await overload(system, options)));
  if (only.includes('restart')) {
    for (const place of others) await place.stop();
    figures.push(...(await restart(system, first, held, runs)));
  }
  await processes.kill();
  const lines = [
    `${options.processes} processes on ${options.shards} etcd ${cluster.shards[0].binary.version} clusters of ${members} members, ` +
      `${options.held} locks held, ${processors()}`,
    ...figures.map(figureLine),
    ...(faults === undefined ? [] : eventLines(options, faults, processes)),
  ];
  process.stdout.write(`\n${lines.join('\n')}\n`);
  const { reports = [], claims = 0 } = faults ?? {};
  if (reports.some(({ violations }) => violations.length > 0)) process.exitCode = 1;
  return { figures, claims, reports };
}

await runScenario(command, (cluster) => run(command.opts<Options>(), cluster));
