/**
 * `npm run bench -- processes`: measures the effect of more Holdfast processes and the cost of forwarding a
 * request between them. It runs 1, 2 and 3 processes on the same etcd shards, each with names that the
 * contacted process owns (local) and with names that another process owns (forwarded). The servers and the
 * load share this machine.
 */
import { printToStderr as say } from '../../../src/cli/dev/programs/provide.ts';
import { Owners } from '../../../harness/servers/owners.ts';
import { recordsText } from '../../../loadtest/report/report.ts';
import { number, numbers, runScenario, scenarioCommand } from '../../runner/scenario.ts';
import { costsPerOp, measureLoad } from '../../load/load.ts';
import { type RunningSystem, startSystem } from '../../system/system.ts';

type Kind = 'local' | 'forwarded';

type Row = Awaited<ReturnType<typeof measure>>;

/** A rate counts as sustained if at least this share of it was achieved and nothing failed. */
const HELD = 0.97;
const SOCKETS = 8;

const command = scenarioCommand('processes')
  .option('--processes <n,…>', 'numbers of processes to measure', numbers, [1, 2, 3])
  .option('--shards <n>', 'etcd shards, one member each', number, 2)
  .option('--rate <ops/s>', 'common rate at which latencies are compared', number, 66_667)
  .option(
    '--ladder <ops/s,…>',
    'rates to try, to find the highest sustained rate',
    numbers,
    [100_000, 150_000, 200_000, 300_000, 400_000, 600_000],
  )
  .option('--seconds <s>', 'measured time at the common rate', number, 20)
  .option('--ladder-seconds <s>', 'measured time at each rate of the ladder', number, 6)
  .option('--warmup <s>', 'warm-up before each run', number, 3)
  .option('--names <n>', 'distinct locks', number, 131_072)
  .option('--ops-per-frame <n>', 'ops per WebSocket frame', number, 64)
  .parse();

const options = command.opts<
  Record<'processes' | 'ladder', number[]> &
    Record<'shards' | 'rate' | 'seconds' | 'ladderSeconds' | 'warmup' | 'names' | 'opsPerFrame', number>
>();

async function measure(system: RunningSystem, kind: Kind, rate: number, seconds: number) {
  const { warmup: warmupSeconds, names, opsPerFrame } = options;
  const processes = system.targets.length;
  say(`${processes} processes, ${kind}, ${rate} ops/s for ${seconds} s`);
  const before = await Owners.read(system.cluster.endpoints);
  const { figures } = await measureLoad(system, {
    ...{ workload: 'acquire-release', rate, seconds, warmupSeconds, names, opsPerFrame, sockets: SOCKETS },
    owner: kind === 'local' ? 'own' : 'others',
  });
  // If slots changed their owner, local and forwarded requests were mixed.
  const moved = before.moved(await Owners.read(system.cluster.endpoints));
  const { offered, achieved, p50Ms, p95Ms, p99Ms, failed: bad } = figures;
  return { processes, kind, offered, achieved, p50Ms, p95Ms, p99Ms, ...costsPerOp(figures), bad, moved };
}

/** Measures the common rate, and then climbs the ladder until a rate is not sustained. */
async function climb(system: RunningSystem, kind: Kind): Promise<Row[]> {
  const isSustained = ({ bad, achieved, offered }: Row): boolean => bad === 0 && achieved >= HELD * offered;
  const rows = [await measure(system, kind, options.rate, options.seconds)];
  for (const rate of options.ladder) {
    rows.push(await measure(system, kind, rate, options.ladderSeconds));
    if (!isSustained(rows.at(-1)!)) break;
  }
  const best = Math.max(0, ...rows.filter(isSustained).map(({ offered }) => offered));
  console.log(`${system.targets.length} processes, ${kind}: sustained ${best.toFixed(0)} ops/s`);
  return rows;
}

function hopText(local: Row, forwarded: Row): string {
  const more = (of: 'p50Ms' | 'p95Ms' | 'frontUs'): string =>
    `${forwarded[of] < local[of] ? '' : '+'}${(forwarded[of] - local[of]).toFixed(2)}`;
  return (
    `the hop at ${local.offered.toFixed(0)} ops/s over ${local.processes} processes: P50 ${more('p50Ms')} ms, ` +
    `P95 ${more('p95Ms')} ms, main threads ${more('frontUs')} µs per op`
  );
}

await runScenario(command, async (cluster) => {
  const { shards, opsPerFrame } = options;
  const rows: Row[] = [];
  for (const processes of options.processes) {
    const system = await startSystem(cluster, { shards, processes });
    const local = await climb(system, 'local');
    const forwarded = processes > 1 ? await climb(system, 'forwarded') : [];
    if (processes > 1) console.log(hopText(local[0], forwarded[0]));
    rows.push(...local, ...forwarded);
    await system.cluster.kill();
  }
  console.log(`\nframes of ${opsPerFrame} ops, ${shards} etcd shards\n${recordsText(rows)}`);
  return { rows };
});
