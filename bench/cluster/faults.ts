/**
 * `npm run bench:faults`: measures how long locks are unavailable during failures. Three processes on two
 * three-member etcd clusters serve a load, while processes and etcd members are killed, frozen and restarted
 * one after another. For each event it reports the longest pauses, rejected requests, unknown outcomes and
 * safety violations. It exits with 1 if there was a violation.
 *
 * test/chaos/processes.etcd.test.ts runs a short version of it.
 */
import { writeFile } from 'node:fs/promises';
import { Command } from 'commander';
import { processors } from '../../loadtest/report/machine.ts';
import { sayOnStderr } from '../../src/cli/dev/programs/provide.ts';
import { LIMITS } from '../../src/platform/limits.ts';
import { type EventReport, Faults, faultTable } from '../../test/chaos/faults.ts';
import { runWithCluster, type Cluster } from '../../test/servers/cluster.ts';

interface Options {
  readonly processes: number;
  readonly shards: number;
  readonly rate: number;
  readonly groups: number;
  readonly contenders: number;
  readonly down: number;
  readonly away: number;
  readonly calm: number;
  readonly short: boolean;
  readonly json: string | undefined;
}

const CONTENDED = 60;

/** The longest acceptable pause of a slot, keyed by a substring of the event's name. */
const PAUSE_TARGETS_MS: Readonly<Record<string, number>> = {
  'kill -9 of': LIMITS.leaseTtlMs + 1_000,
  'frozen past its lease': LIMITS.leaseTtlMs + 1_000,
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

function readOptions(): Options {
  return new Command('faults')
    .option('--processes <n>', 'Holdfast processes', Number, 3)
    .option('--shards <n>', 'etcd clusters, each of three members', Number, 2)
    .option('--rate <n>', 'locks acquired and released per second in the background', Number, 500)
    .option('--groups <n>', 'slots whose pauses are measured separately', Number, 96)
    .option('--contenders <n>', `clients that compete for ${CONTENDED} locks`, Number, 180)
    .option('--down <s>', 'how long a killed server stays down', Number, 8)
    .option('--away <s>', 'how long the etcd member stays down', Number, 15)
    .option('--calm <s>', 'quiet time before and after each event', Number, 3)
    .option('--short', 'kill only one process instead of each in turn', false)
    .option('--json <file>', 'write the results to this file')
    .parse()
    .opts<Options>();
}

async function run(options: Options, cluster: Cluster): Promise<boolean> {
  await cluster.startShards(options.shards, { members: 3 });
  const processes = await cluster.startProcesses(options.processes);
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
    say: sayOnStderr,
  });
  await faults.run();
  await processes.kill();
  const { reports, claims } = faults;
  const names = processes.places.map((place) => place.name);
  const lines = [
    `${options.processes} processes on ${options.shards} etcd ${cluster.shards[0].binary.version} clusters of 3 members, ${processors()}`,
    `${2 * options.rate} ops/s in the background, one lock per slot every ${Math.round((1_000 * options.groups) / options.rate)} ms; ` +
      `${claims} contended claims`,
    faultTable(reports, names),
    ...reports.flatMap(slowLines),
    ...reports.flatMap(({ event, violations }) => violations.map((one) => `VIOLATION (${event}): ${one}`)),
  ];
  process.stdout.write(`\n${lines.join('\n')}\n`);
  if (options.json !== undefined) {
    await writeFile(options.json, JSON.stringify({ options, claims, reports }, null, 2));
  }
  return reports.every(({ violations }) => violations.length === 0);
}

const options = readOptions();
process.exitCode = (await runWithCluster('faults', (cluster) => run(options, cluster))) ? 0 : 1;
