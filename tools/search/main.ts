/** `npm run search -- --minutes N` looks for new faults with new seeds, and exits with 1 if it has found any. */
import { randomInt } from 'node:crypto';
import { availableParallelism } from 'node:os';
import { Command, InvalidArgumentError, Option } from 'commander';
import { integer } from '../../src/cli/flag-values.ts';
import { type JobKind, KINDS } from './kinds.ts';
import { commandLineOf, runJob } from './run-job.ts';
import { type Counts, search } from './schedule.ts';

/** HOLDFAST_TEST_SEED has nine digits, and the jobs count upward from the first seed. */
const FIRST_SEED_MAX = 900_000_000;
const MINUTES_MAX = 7 * 24 * 60;

function minutesOf(text: string): number {
  if (Number(text) > 0 && Number(text) <= MINUTES_MAX) return Number(text);
  throw new InvalidArgumentError(`allowed: a number above 0, up to ${MINUTES_MAX}`);
}

const { minutes, seed, only } = new Command('npm run search --')
  .requiredOption('--minutes <minutes>', 'how long to search', minutesOf)
  .addOption(
    new Option('--seed <seed>', 'the first seed of each kind')
      .argParser(integer(0, FIRST_SEED_MAX))
      .default(randomInt(FIRST_SEED_MAX), 'a random one'),
  )
  .addOption(
    new Option('--only <kind...>', 'give all the time to these kinds').choices(KINDS.map(({ name }) => name)),
  )
  .parse()
  .opts<{ minutes: number; seed: number; only?: string[] }>();

const selected = KINDS.filter(({ name }) => only?.includes(name) ?? true);
const interrupt = new AbortController();
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(signal, () => interrupt.abort());
const cores = availableParallelism();
console.log(`searching for ${minutes} min on ${cores} cores, with --seed ${seed}`);

/** What each failure has printed last, so that the summary can repeat it. */
const failures: string[] = [];
const counts = await search({
  kinds: selected.filter(({ obstacle }) => obstacle === undefined),
  ms: minutes * 60_000,
  cores,
  signal: interrupt.signal,
  run: async (kind, { index, leftMs, stop }) => {
    const job = kind.job(seed, index, leftMs);
    const { outcome, output } = await runJob(job, stop);
    console.log(`${outcome}: ${commandLineOf(job)}`);
    if (outcome !== 'failed') return outcome;
    failures.push(`To repeat it: ${commandLineOf(job)}\nTo keep it:   ${kind.keep}\n`);
    console.log(`\n${output.trimEnd()}\n\n${failures.at(-1)}`);
    return outcome;
  },
});

function summaryOf(
  { unit, obstacle }: JobKind,
  { passed = 0, failed = 0, unfinished = 0 }: Partial<Counts> = {},
) {
  if (obstacle !== undefined) return `SKIPPED: ${obstacle}`;
  if (passed + failed + unfinished === 0) return 'SKIPPED: its share of the time was too short for a job';
  return `${passed} passed, ${failed} failed, ${unfinished} unfinished (each ${unit})`;
}

console.log('');
for (const failure of failures) console.log(`FAILED\n${failure}`);
for (const kind of selected) console.log(`${kind.name.padEnd(11)} ${summaryOf(kind, counts.get(kind))}`);
process.exitCode = failures.length > 0 ? 1 : 0;
