/** Adds network delay. It needs neither root nor netem, which not every kernel has. */
import { type ChildProcess, fork } from 'node:child_process';
import { killAtExit } from '../../src/cli/dev/servers/children.ts';
import type { Cluster } from '../../harness/servers/cluster.ts';
import { interleave } from '../runner/interleave.ts';
import type { RelaySettings } from './relay.ts';
import { median } from '../../loadtest/results/statistics.ts';

const PROBES = 21;

export function startRelay(settings: RelaySettings, env = process.env): ChildProcess {
  const relay = fork(new URL('./relay.ts', import.meta.url), [JSON.stringify(settings)], { env });
  killAtExit(relay);
  return relay;
}

export interface Delayed {
  readonly url: string;
  readonly relayPid: number;
  /** The measured time that is added to a round trip. Timers make it longer than requested. */
  readonly distanceMs: number;
  setRoundTrip(ms: number): void;
}

/** Puts a relay in front of an etcd member on loopback. Stopping the cluster stops the relay. */
export async function delayEtcd(cluster: Cluster, nearUrl: string, roundTripMs: number): Promise<Delayed> {
  const relay = startRelay({ roundTripMs, port: Number(new URL(nearUrl).port) });
  cluster.stopLater({ stop: async () => relay.kill() });
  const url = await new Promise<string>((resolve, reject) => {
    relay.once('message', (port: number) => resolve(`http://127.0.0.1:${port}`));
    relay.once('exit', (code) => reject(new Error(`the relay exited with ${code}`)));
  });
  const [far, near] = await interleave([url, nearUrl], PROBES, async (base) => {
    const from = performance.now();
    await (await fetch(`${base}/version`)).text();
    return performance.now() - from;
  });
  const distanceMs = Math.max(0, median(far) - median(near));
  return { url, relayPid: relay.pid!, distanceMs, setRoundTrip: (ms) => void relay.send(ms) };
}
