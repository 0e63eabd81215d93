/** Runs the same load against several server settings or checkouts, each time on a new system. */
import { resolve } from 'node:path';
import type { Cluster } from '../../test/servers/cluster.ts';
import { TestKafka } from '../../test/servers/kafka.ts';
import { getWhenReady } from '../system/security.ts';
import { compare, type Compared } from '../runner/interleave.ts';
import { holdfastCores, measureLoad, type SystemLoad } from '../load/load.ts';
import { type Setup, startSystem } from '../system/system.ts';

type Mode = Setup & { readonly hasKafka?: true; readonly usesSentOnce?: false };

export const MODES: Readonly<Record<string, Mode>> = {
  off: {},
  audit: { audit: true },
  kafka: { hasKafka: true },
  secured: { secured: true },
  production: { audit: true, secured: true },
  quorum: { members: 3 },
  '1-worker': { lanes: 1 },
  '2-workers': { lanes: 2 },
  '8-workers': { lanes: 8 },
  '1-gateway': { gateways: 1 },
  '21-gateways': { gateways: 21 },
  'no-sent-once': { usesSentOnce: false },
};

/** Parses `MODE`, or `MODE@FOLDER` for the built checkout in that folder. */
function modeOf(text: string, processes: number): Mode {
  const [name, folder] = text.split(/@(.*)/);
  if (!Object.hasOwn(MODES, name))
    throw new Error(`${name} is not a mode; allowed: ${Object.keys(MODES).join(', ')}`);
  if (MODES[name].secured && processes > 1) throw new Error(`${name} needs --servers 1`);
  return { ...MODES[name], processes, ...(folder && { program: resolve(folder) }) };
}

export function compareModes(
  parent: Cluster,
  names: readonly string[],
  runs: number,
  load: SystemLoad,
  processes = 1,
  shards = 1,
): Promise<Compared[]> {
  const modes = new Map(names.map((name) => [name, modeOf(name, processes)]));
  return compare(names, runs, async (name) => {
    const { hasKafka, usesSentOnce = load.usesSentOnce ?? true, ...setup } = modes.get(name)!;
    const cluster = await parent.startAnother('turn');
    const kafka = hasKafka && cluster.stopLater(await TestKafka.start());
    const system = await startSystem(cluster, {
      ...setup,
      shards,
      args: kafka ? ['--kafka', kafka.address] : [],
    });
    const { figures } = await measureLoad(system, { ...load, usesSentOnce });
    const from = performance.now();
    // A history query returns only when the log has everything that was committed before it.
    if (setup.audit)
      await Promise.all(system.targets.map((one) => getWhenReady(one, '/v1/locks/any/history')));
    const catchUpSeconds = Math.round((performance.now() - from) / 100) / 10;
    await cluster.kill();
    const { achieved, p50Ms, p95Ms, p99Ms, commitsPerSecond, failed, cores } = figures;
    const used = { cores: holdfastCores(cores), etcdCores: cores.etcd, loadCores: cores.load };
    return { achieved, p50Ms, p95Ms, p99Ms, ...used, commitsPerSecond, failed, catchUpSeconds };
  });
}
