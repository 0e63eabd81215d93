/** Two processes on etcd shards that the tests reconfigure, with locks that stay held meanwhile. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'vitest';
import { Contenders } from '../../../../harness/chaos/contenders.ts';
import { holdfast, type Ran } from '../../../cli/command.ts';
import { type EtcdCluster, startTestShards } from '../../../../harness/servers/etcd.ts';
import { temporaryFolder } from '../../../../harness/servers/holdfast.ts';
import { PATIENT_SERVER } from '../../../../harness/servers/failure-timeout.ts';
import { type ManagedProcess, Processes } from '../../../../harness/servers/processes.ts';
import { HttpClient } from '../../http.ts';

const TTL_MS = 20 * 60_000;
const BATCH = 1_000;

export interface Held {
  readonly name: string;
  readonly lockToken: string;
  readonly fencingToken: number;
}

export class MovingShards {
  /** Locks that are held all the time. */
  held: Held[] = [];
  /** Four etcd clusters, s0 to s3. The processes begin with the first two. */
  shards: readonly EtcdCluster[] = [];
  contenders!: Contenders;
  private processes: Processes | undefined;
  private folder: Awaited<ReturnType<typeof temporaryFolder>> | undefined;

  get places(): readonly ManagedProcess[] {
    return this.processes!.places;
  }

  /** The shards file. */
  get file(): string {
    return join(this.folder!.path, 'shards.yaml');
  }

  http(process = 0): HttpClient {
    return new HttpClient(this.places[process].url);
  }

  async start(held: number): Promise<void> {
    const folder = (this.folder = await temporaryFolder());
    this.shards = await startTestShards([1, 1, 1, 1]);
    const etcd = this.shards.slice(0, 2).map((shard) => shard.endpoints);
    this.processes = await Processes.start({
      count: 2,
      etcd,
      folder: folder.path,
      env: PATIENT_SERVER,
    });
    for (let at = 0; at < held; at += BATCH) {
      const names = Array.from({ length: Math.min(BATCH, held - at) }, (_, i) => `held/${at + i}`);
      const ops = names.map((name) => ({ op: 'acquire', name, ttlMs: TTL_MS }));
      this.held.push(...(await this.http().batch(ops)).body.results);
    }
    this.contenders = new Contenders({
      wsUrl: (socket, tries) => this.places[(socket + tries) % 2].wsUrl,
      names: Array.from({ length: 8 }, (_, i) => `contended/${i}`),
      sockets: 4,
      clientsPerSocket: 3,
      ttlMs: 2_000,
      responseMs: 10_000,
    });
    this.contenders.start();
  }

  async close(): Promise<void> {
    await this.processes?.kill();
    await Promise.all(this.shards.map((shard) => shard.stop()));
    await this.folder?.remove();
  }

  /** Writes a shards file with these weights. A shard whose weight is undefined is omitted. */
  write(...weights: readonly (number | undefined)[]): void {
    const lines = weights.flatMap((weight, i) => {
      const { endpoints } = this.shards[i];
      if (weight === undefined) return [];
      return `  - {name: s${i}, engine: etcd, endpoints: ${JSON.stringify(endpoints)}, weight: ${weight}}\n`;
    });
    writeFileSync(this.file, `shards:\n${lines.join('')}`);
  }

  /** Runs `holdfast shards …` at the second process. */
  command(...args: readonly string[]): Promise<Ran> {
    const { path } = this.folder!;
    return holdfast(['shards', ...args], path, { HOLDFAST_URL: this.places[1].url, XDG_STATE_HOME: path });
  }

  /** Checks at both processes that every held lock still has its holder and its fencing token. */
  async checkHeld(): Promise<void> {
    for (let at = 0; at < this.held.length; at += BATCH) {
      const some = this.held.slice(at, at + BATCH);
      const ops = some.map(({ name, lockToken }) => ({ op: 'verify', name, lockToken }));
      for (const process of [0, 1]) {
        const { body } = await this.http(process).batch(ops);
        const lost = some.filter(({ fencingToken }, i) => {
          const { current, fencingToken: now } = body.results[i];
          return current !== true || now !== fencingToken;
        });
        expect(lost).toEqual([]);
      }
    }
  }
}
