/**
 * The ceiling: the best that any lock service could do with this etcd. This program commits Holdfast-sized
 * journal entries at the offered rate, without sockets, locks or decisions. Each shard has one commit in
 * flight, and the ops that arrive meanwhile form the next entry. The difference between its latency and
 * Holdfast's is the cost of Holdfast itself.
 *
 * It is a child process of `npm run slo` (see runCeilingProgram). Its argument is a
 * CeilingSettings as JSON, and it prints its result as one line of JSON.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import type { CeilingResult } from '../../../loadtest/slo/records.ts';
import { openEtcdStore } from '../../../src/storage/etcd/store.ts';
import { Chain, type Arrivals } from './chain.ts';
import { startRecorder, UNCHECKED } from '../recorder.ts';
import { until } from '../../../harness/patience.ts';

export interface CeilingSettings {
  /** Endpoints by shard. */
  readonly shards: readonly (readonly string[])[];
  /** The total rate over all shards, in ops/s. Half of the ops are acquires and half are releases. */
  readonly rate: number;
  readonly opsPerFrame: number;
  readonly warmupSeconds: number;
  readonly seconds: number;
}

const LEASE_MARGIN_MS = 60_000;

const { shards, rate, opsPerFrame, warmupSeconds, seconds } = JSON.parse(process.argv[2]) as CeilingSettings;
const stores = shards.map((endpoints, i) =>
  openEtcdStore({ name: `s${i}`, engine: 'etcd', endpoints, weight: 1 }),
);
const startAt = performance.now() + 200;
const [from, to] = [startAt + warmupSeconds * 1000, startAt + (warmupSeconds + seconds) * 1000];
const recorder = startRecorder(startAt, from, to, opsPerFrame);
const written = { commits: 0, bytes: 0 };
const arrivals: Arrivals = {
  committed: (intendedAt, now, ops) => recorder.responded(0, intendedAt, now, ops),
  wrote(now, bytes) {
    if (now < from) return;
    written.commits++;
    written.bytes += bytes;
  },
  failed(error) {
    throw error;
  },
};
const chains = stores.map((store) => new Chain(store, arrivals));
for (const chain of chains) await chain.begin((warmupSeconds + seconds) * 1000 + LEASE_MARGIN_MS);

for (let now = 0, dueAt = startAt; now < to; await sleep(1)) {
  now = performance.now();
  recorder.turn(now);
  for (; dueAt <= now && dueAt < to; dueAt += (opsPerFrame * 1000) / rate) {
    recorder.offered(dueAt, opsPerFrame);
    recorder.lagged(dueAt, now);
    // Each frame is split evenly over the shards.
    for (const [i, chain] of chains.entries()) {
      const ops = Math.floor((opsPerFrame + i) / chains.length);
      if (ops > 0) chain.arrived(dueAt, ops);
    }
  }
}
for (const chain of chains) {
  await until(() => chain.idle);
  await chain.end();
}
const { commits, bytes } = written;
const { timeline: _, ...recorded } = recorder.result(0, UNCHECKED);
const result: CeilingResult = {
  ...recorded,
  commitsPerSecond: commits / seconds,
  bytesPerEntry: bytes / Math.max(1, commits),
};
console.log(JSON.stringify(result));
