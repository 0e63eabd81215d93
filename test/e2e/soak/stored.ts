/** The soak test's checks of what etcd and PostgreSQL hold. */
import { Client } from 'pg';
import { EVENTS } from '../../../src/audit/archive/postgres/schema.ts';
import { openEtcdStore } from '../../../src/storage/etcd/store.ts';
import { USAGE_PREFIX } from '../../../src/storage/slots/records.ts';
import { eachEntry } from '../../../src/storage/store.ts';
import { until } from '../../../harness/patience.ts';
import type { EtcdCluster } from '../../../harness/servers/etcd.ts';
import { pause } from '../../../harness/servers/holdfast.ts';
import type { Deployment } from './deployment.ts';
import { type History, TTL_MS } from './history.ts';

const SAMPLE_MS = 2_000;
/** A claim that its client gave up lasts for a TTL, which a takeover may restart. */
const SETTLED = { timeout: 3 * TTL_MS, interval: 500 };

/** Samples etcd's size and the quota counts until it is stopped. */
export class Sampler {
  private isStopped = false;
  private readonly running: Promise<void>;

  constructor({ cluster }: Deployment, history: History) {
    this.running = this.run(cluster.shards, history);
  }

  stop(): Promise<void> {
    this.isStopped = true;
    return this.running;
  }

  private async run(shards: readonly EtcdCluster[], { samples }: History): Promise<void> {
    for (; !this.isStopped; await pause(SAMPLE_MS)) {
      try {
        const etcdBytes = sum(await Promise.all(shards.map(bytesInUse)));
        const usage = sum((await readUsage(shards)).flatMap(([, counts]) => counts));
        samples.push({ at: performance.now(), etcdBytes, usage });
      } catch {
        // One of the events has killed an etcd. `checkUsage` fails if no sample has ever succeeded.
      }
    }
  }
}

/** Checks that the quota counts were in use, and return to zero now that the clients have closed. */
export async function checkUsage({ cluster }: Deployment, { samples }: History): Promise<string[]> {
  if (!samples.some(({ usage }) => usage > 0)) return ['no quota was ever in use'];
  return eventually(async () => {
    const used = (await readUsage(cluster.shards)).filter(([, counts]) =>
      counts.some((count) => count !== 0),
    );
    return used.map(
      ([name, counts]) => `${name} still has ${counts.join(', ')} locks, waiters, sessions, sockets`,
    );
  });
}

/** Checks that every grant that a client saw reaches PostgreSQL with its address, and that no chain of events has a gap. */
export async function checkArchive({ postgres }: Deployment, { claims }: History): Promise<string[]> {
  const client = new Client({ connectionString: postgres.url });
  await client.connect();
  const lines = async (line: string, where: string): Promise<string[]> => {
    const { rows } = await client.query<{ line: string }>(
      `SELECT ${line} AS line FROM ${EVENTS} WHERE ${where}`,
    );
    return rows.map((row) => row.line);
  };
  return eventually(async () => {
    const grant = `concat_ws(' ', coalesce(namespace, 'default'), lock, event::json->>'fencingToken')`;
    const stored = new Set(await lines(grant, `kind = 'granted'`));
    const missing = claims
      .map(({ name, fencingToken }) => `${name} ${fencingToken}`)
      .filter((one) => !stored.has(one));
    const gaps = await lines('event', `kind = 'gap'`);
    const lacksAddress = `event::json->>'address' IS NULL`;
    const anonymous = await lines('event', `kind = 'granted' AND lock LIKE 'quick/%' AND ${lacksAddress}`);
    return [
      ...anonymous.map((event) => `a grant without the client's address: ${event}`),
      ...gaps.map((gap) => `a gap in PostgreSQL: ${gap}`),
      ...missing.map((one) => `not in PostgreSQL: ${one}`),
    ];
  }).finally(() => client.end());
}

/** Returns no problems as soon as `check` finds none, or else its last result. */
async function eventually(check: () => Promise<string[]>): Promise<string[]> {
  return until(async () => (await check()).length === 0 && [], SETTLED).catch(check);
}

async function bytesInUse({ endpoints }: EtcdCluster): Promise<number> {
  const response = await fetch(`${endpoints[0]}/v3/maintenance/status`, { method: 'POST', body: '{}' });
  if (!response.ok) throw new Error(await response.text());
  return Number(((await response.json()) as { dbSizeInUse: string }).dbSizeInUse);
}

type Usage = [name: string, counts: number[]];

/** Reads the counts that the workers have published for principals and namespaces. */
async function readUsage(shards: readonly EtcdCluster[]): Promise<Usage[]> {
  const all: Usage[] = [];
  for (const { endpoints } of shards) {
    const store = openEtcdStore({ name: 'any', engine: 'etcd', endpoints, weight: 1 });
    await eachEntry(store, USAGE_PREFIX, {}, ({ value }) => {
      const { principals, namespaces } = JSON.parse(Buffer.from(value).toString()) as Record<string, Usage[]>;
      all.push(...principals, ...namespaces);
    }).finally(() => store.close());
  }
  return all;
}

function sum(values: readonly number[]): number {
  return values.reduce((total, value) => total + value, 0);
}
