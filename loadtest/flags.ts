/** The flags of `holdfast load` and `npm run load`. */
import type { Command } from 'commander';
import { choice, integer } from '../src/cli/flag-values.ts';
import type { Protocol } from './results/result.ts';
import { PROFILES, type ProfileName } from './schedule/profile.ts';
import { addSharedFlags, amountFrom, numberFrom, type SharedFlags } from './shared-flags.ts';

/** Defaults for settings that neither a flag nor the workload file specifies. */
export const RATE = 66_667;
export const NAMES = 131_072;
export const SOCKETS = 8;
/** HTTP needs more connections, because each carries only one or a few requests at a time. */
export const HTTP_SOCKETS = 128;
export const OPS_PER_FRAME = 64;

export interface LoadFlags extends SharedFlags {
  readonly workload: string;
  readonly protocol?: Protocol | undefined;
  readonly profile?: ProfileName;
  readonly rate?: number;
  readonly setupRate?: number;
  readonly from?: number;
  readonly to?: number;
  readonly steps?: number;
  readonly seconds?: number;
  readonly inFlight?: number;
  readonly warmup: number;
  readonly sockets?: number | undefined;
  readonly opsPerFrame?: number | undefined;
  readonly names?: number | undefined;
  readonly namesFile?: string;
  readonly ownersFile?: string;
  readonly shareNames?: true;
  readonly clients?: number | undefined;
  readonly hold?: number | undefined;
  readonly ttl?: number | undefined;
  readonly pipelining: number;
  readonly spin?: boolean | undefined;
  readonly sentOnce: boolean;
  readonly drain: number;
  readonly p95: number;
  readonly achieved: number;
}

const EXAMPLES = `
Examples:
  holdfast load --url https://locks.example --rate 20k --seconds 30
  holdfast load --url https://locks.example --profile step --to 1M
  holdfast load --url https://locks.example --workload mine.yaml --protocol http
  holdfast load --merge first.json second.json

Exits with 1 if an op failed, none was measured, a lock had two holders or a fencing
token did not rise. A slow or inconclusive run alone gives 0.
docs/reference/load.md explains the workload files, the profiles and the figures.`;

export function addLoadFlags(command: Command): Command {
  const number = numberFrom(0);
  const amount = amountFrom(0);
  const count = amountFrom(1, true);
  return addSharedFlags(command)
    .description('send load to a running service, and measure its throughput and latency')
    .option('--workload <name|file>', 'a built-in workload, or a YAML file', 'acquire-release')
    .addOption(choice('--protocol <p>', 'default: binary', ['binary', 'json', 'http']))
    .addOption(choice('--profile <p>', 'rate over time, default: steady', PROFILES))
    .option(
      '--rate <ops/s>',
      `total over all processes and drivers, such as 23k (default: from the workload, or ${RATE})`,
      amount,
    )
    .option('--setup-rate <ops/s>', "rate of the workload's setup (default: the initial rate)", amountFrom(1))
    .option('--from <ops/s>', 'ramp, step: initial rate (default: a tenth of the final rate)', amount)
    .option('--to <ops/s>', 'ramp, step: final rate (default: --rate); peak: rate during the peak', amount)
    .option('--steps <n>', 'step: number of steps (default: 10)', count)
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
      count,
    )
    .option(
      '--ops-per-frame <n>',
      `ops per frame (default: from the workload, or ${OPS_PER_FRAME} unless the rate is low)`,
      count,
    )
    .option('--names <n>', `distinct locks (default: from the workload, or ${NAMES})`, amount)
    .option('--names-file <file>', 'read the lock names from this file: one per line, all the same length')
    .option(
      '--owners-file <file>',
      'report forwarded reads separately; one line per name: the index of its owner in --url',
    )
    .option('--share-names', 'make all driver processes use the same locks')
    .option('--clients <n>', 'clients of the general engine (default: from the workload)', count)
    .option('--hold <ms>', 'override the time from grant to release', number)
    .option('--ttl <ms>', 'override the TTL of the locks', number)
    .option('--pipelining <n>', 'HTTP: requests in flight per connection', count, 1)
    .option('--spin', 'busy-poll the clock: uses a whole core, but avoids up to 1 ms of send lag')
    .option('--no-sent-once', 'never say in a release that its acquire was sent only once')
    .option('--drain <s>', 'at the end, how long to wait for a server that makes no progress', number, 10)
    .option('--p95 <ms>', 'objective of the run or of each step: maximum P95', number, 25)
    .option('--achieved <0–1>', 'objective: minimum share of completed ops', number, 0.99)
    .addHelpText('after', EXAMPLES);
}
