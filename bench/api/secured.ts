/**
 * `npm run bench:secured -- [runs]`: measures the combined cost of TLS, API keys, rate limits and quotas. It
 * runs the load of the `steady` service level with and without them, alternately.
 */
import { runWithCluster } from '../../test/servers/cluster.ts';
import { median } from '../../loadtest/results/median.ts';
import { runLoadDriver } from '../children.ts';
import { plainTarget, startSecured } from '../security.ts';

const RATE = 66_667;
const SECONDS = 12;
const WARMUP_SECONDS = 4;
const SOCKETS = 8;
const OPS_PER_FRAME = 64;

const runs = Number(process.argv[2] ?? 3);

await runWithCluster('secured', async (cluster) => {
  await cluster.startShards(1);
  const found = { without: [] as number[][], with: [] as number[][] };
  for (let run = 0; run < runs; run++) {
    for (const kind of ['without', 'with'] as const) {
      const {
        server,
        wsUrl: url,
        caFile,
      } = kind === 'with' ? await startSecured(cluster) : plainTarget(await cluster.startHoldfast());
      const { result, cpu } = await runLoadDriver(
        {
          url,
          caFile,
          workload: 'client-example',
          rate: RATE,
          seconds: SECONDS,
          warmupSeconds: WARMUP_SECONDS,
          sockets: SOCKETS,
          opsPerFrame: OPS_PER_FRAME,
        },
        new Map([['holdfast', server.pid]]),
      );
      await server.stop();
      const { p50Ms, p95Ms, p99Ms } = result.latency;
      const cores = cpu.get('holdfast')!.total;
      found[kind].push([p50Ms, p95Ms, p99Ms, cores, result.achieved]);
      console.error(
        `${kind}: ${found[kind]
          .at(-1)!
          .map((value) => value.toFixed(2))
          .join('  ')}`,
      );
    }
  }
  console.log(`medians of ${runs} runs at ${RATE} ops/s: P50, P95, P99 ms, cores, achieved ops/s`);
  for (const [kind, rows] of Object.entries(found)) {
    const medians = rows[0].map((_, i) => median(rows.map((row) => row[i])));
    console.log(`${kind.padEnd(8)} ${medians.map((value) => value.toFixed(2)).join('  ')}`);
  }
});
