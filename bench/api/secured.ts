/**
 * `npm run bench:secured -- [runs]`: measures the combined cost of TLS, API keys, rate limits and quotas. It
 * runs the load of the `steady` service level with and without them, alternately.
 */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { localTls } from '../../src/cli/dev/local-authority.ts';
import { makeKey } from '../../src/platform/config/access/keys.ts';
import { runWithCluster } from '../../test/servers/cluster.ts';
import { spawnHoldfast } from '../../test/servers/holdfast.ts';
import { median } from '../../loadtest/results/median.ts';
import { runLoadDriver } from '../children.ts';

const RATE = 66_667;
const SECONDS = 12;
const WARMUP_SECONDS = 4;
const SOCKETS = 8;
const OPS_PER_FRAME = 64;
const PRINCIPAL = 'load';

const runs = Number(process.argv[2] ?? 3);

await runWithCluster('secured', async (cluster) => {
  await cluster.startShards(1);
  const tls = await localTls(join(cluster.folder, 'tls'), Date.now());
  // The load driver inherits this variable.
  process.env['NODE_EXTRA_CA_CERTS'] = tls.ca;
  const { key, id, hash } = makeKey();
  const keys = join(cluster.folder, 'keys.yaml');
  const limits = [
    { principal: PRINCIPAL, requestsPerSecond: 10 * RATE, locks: 10_000_000, sockets: 100 },
    { namespace: 'default', locks: 10_000_000 },
  ];
  writeFileSync(
    keys,
    JSON.stringify({ keys: [{ id, hash, principal: PRINCIPAL, rights: ['lock'] }], limits }),
  );
  const all = ['--tls-cert', tls.cert, '--tls-key', tls.key, '--keys', keys];
  const kinds = { without: [] as string[], with: all };
  const found = { without: [] as number[][], with: [] as number[][] };
  for (let run = 0; run < runs; run++) {
    for (const kind of ['without', 'with'] as const) {
      const { folder, endpoints } = cluster;
      const server = cluster.stopLater(await spawnHoldfast({ folder, etcd: endpoints, args: kinds[kind] }));
      await server.listening();
      const url = kind === 'with' ? `wss://:${key}@localhost:${server.port}/v1/ws` : server.wsUrl;
      const { result, cpu } = await runLoadDriver(
        {
          url,
          workload: 'acquire-release',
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
