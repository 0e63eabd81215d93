/** `npm run bench -- growth`: counts in virtual time, so the results don't depend on the machine. */
import { aligned } from '../../../loadtest/report/text.ts';
import { LIMITS } from '../../../src/platform/limits.ts';
import { countGrowth, type Growth } from '../../../test/sim/growth/growth.ts';
import { movedByJoin } from '../../../test/sim/growth/living-terms.ts';
import type { Traffic } from '../../../test/sim/growth/traffic.ts';
import { Random } from '../../../harness/random.ts';
import { number, numbers, scenarioCommand, writeResults } from '../../runner/scenario.ts';
import { sum } from '../../../loadtest/results/statistics.ts';

/** The moves of a join depend on the addresses, so this many sets of them are averaged. */
const JOINS = 20;
const HEADINGS = [
  ...['owners', 'writers', 'ops/commit', 'commits/s per shard', 'other requests/s per shard'],
  ...['kB/s read per shard', 'messages/s per process', 'other slots moved by a join'],
];

interface Row extends Growth {
  readonly movedByJoin: number;
}

function cellsOf(row: Row): string[] {
  const both = (name: keyof Traffic, unit = 1): string =>
    [row.idle, row.loaded].map((traffic) => Math.round(traffic[name] / unit)).join(' / ');
  return [
    ...[String(row.owners), String(row.writers), row.opsPerCommit.toFixed(1)],
    ...[both('commits'), both('requests'), both('bytesRead', 1_000), both('messages')],
    `${Math.round(100 * row.movedByJoin)} %`,
  ];
}

const command = scenarioCommand('growth')
  .option('--owners <n,…>', 'sizes of the cluster, each with as many shards', numbers, [4, 8, 16, 32])
  .option('--workers <n>', 'workers per owner', number, 1)
  .option('--rate <ops/s>', 'load per owner', number, 4_000)
  .parse();
const options = command.opts<{ owners: number[]; workers: number; rate: number; json: string }>();
const { workers, rate } = options;
const rows: Row[] = [];
for (const owners of options.owners) {
  const growth = await countGrowth({ owners, workers, shards: owners, slots: LIMITS.slots }, rate);
  const joins = Array.from({ length: JOINS }, (_, i) => movedByJoin(new Random(i), owners, workers, owners));
  rows.push({ ...growth, movedByJoin: sum(joins) / JOINS });
}
console.log(`${aligned([HEADINGS, ...rows.map(cellsOf)])}\n\nPairs of figures are idle / under load.`);
writeResults(options.json, 'growth', { options, rows });
