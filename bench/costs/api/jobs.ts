/**
 * `npm run bench -- jobs`: the median time of each call on jobs over HTTP, with one caller, as the records grow. They
 * are those of jobs in all slots, of jobs in one slot, or of one job.
 */
import { randomUUID } from 'node:crypto';
import { numbers, runScenario, scenarioCommand } from '../../runner/scenario.ts';
import { startSystem } from '../../system/system.ts';

type Firing = readonly [name: string, key: string];

const SHAPES: Readonly<Record<string, (i: number) => Firing>> = {
  'all slots': (i) => [`job-${Math.imul(i, 2_654_435_761) >>> 0}`, 'first'],
  'one slot': (i) => [`{slot}job-${Math.imul(i, 2_654_435_761) >>> 0}`, 'first'],
  'one job': (i) => ['job', `key-${i}`],
};
const BATCH_FIRINGS = 500;
const SAMPLES = 100;
const PAGE_SAMPLES = 10;

const command = scenarioCommand('jobs')
  .option('--records <n,…>', 'numbers of records, in ascending order', numbers, [10, 100_000])
  .parse();

class Caller {
  /** The times of each kind of call, in ms. */
  readonly times = new Map<string, number[]>();
  private readonly url: string;

  constructor(url: string) {
    this.url = url;
  }

  async call(label: string, request: string, body?: object, token = ''): Promise<Record<string, unknown>> {
    const [method, path] = request.split(' ');
    const headers = { 'content-type': 'application/json', 'holdfast-lock-token': token };
    const from = performance.now();
    const response = await fetch(this.url + path, {
      method,
      headers,
      body: body ? JSON.stringify(body) : null,
    });
    const text = await response.text();
    this.times.set(label, [...(this.times.get(label) ?? []), performance.now() - from]);
    if (!response.ok || text.includes('"code":')) throw new Error(`${request}: ${text.slice(0, 300)}`);
    return JSON.parse(text || '{}') as Record<string, unknown>;
  }

  async fill(firingOf: (i: number) => Firing, from: number, to: number): Promise<void> {
    for (let i = from; i < to; i += BATCH_FIRINGS) {
      const firings = Array.from({ length: Math.min(BATCH_FIRINGS, to - i) }, (_, n) => firingOf(i + n));
      const ops = firings.flatMap(([name, firing]) => {
        const claim = { name, lockToken: randomUUID() };
        return [
          { op: 'acquire', ...claim, firing },
          { op: 'release', ...claim, outcome: 'succeeded' },
        ];
      });
      await this.call('fill', 'POST /v1/batch', { ops });
    }
  }

  /** Leaves the records as they were. */
  async runFiring(name: string): Promise<void> {
    const [key, lockToken, newLockToken] = ['timed', randomUUID(), randomUUID()];
    await this.call('acquire', `POST /v1/locks/${name}`, { firing: key, lockToken });
    await this.call('adopt', `POST /v1/locks/${name}/adopt`, { newLockToken }, lockToken);
    await this.call('release', `DELETE /v1/locks/${name}?outcome=succeeded`, undefined, newLockToken);
    await this.call('reset', `POST /v1/jobs/${name}/reset`, { key });
    await this.call('skip', `POST /v1/jobs/${name}/skip`, { key });
    await this.call('reset', `POST /v1/jobs/${name}/reset`, { key });
  }

  async readAll(label: string, path: string): Promise<void> {
    for (let cursor = ''; ;) {
      const { nextCursor } = await this.call(label, `GET ${path}?limit=1000${cursor}`);
      if (typeof nextCursor !== 'string') return;
      cursor = `&cursor=${nextCursor}`;
    }
  }
}

async function measure(url: string, name: string): Promise<Record<string, number>> {
  const caller = new Caller(url);
  for (let i = 0; i < SAMPLES; i++) await caller.runFiring(name);
  for (let i = 0; i < PAGE_SAMPLES; i++) {
    await caller.call('10 firings', `GET /v1/jobs/${name}?limit=10`);
    await caller.call('10 jobs', 'GET /v1/jobs?limit=10');
    await caller.call('no match', 'GET /v1/jobs?prefix=none');
  }
  await caller.readAll('firings page', `/v1/jobs/${name}`);
  await caller.readAll('jobs page', '/v1/jobs');
  const median = (times: number[]): number =>
    Number(times.sort((a, b) => a - b)[times.length >> 1].toFixed(1));
  return Object.fromEntries([...caller.times].map(([label, times]) => [label, median(times)]));
}

await runScenario(command, async (cluster) => {
  const rows: Record<string, Record<string, number>> = {};
  for (const [shape, firingOf] of Object.entries(SHAPES)) {
    const system = await startSystem(cluster, {});
    const { url } = system.targets[0].server;
    let filled = 0;
    for (const records of command.opts<{ records: number[] }>().records) {
      await new Caller(url).fill(firingOf, filled, (filled = records));
      rows[`${shape}, ${records}`] = await measure(url, encodeURIComponent(firingOf(0)[0]));
    }
    await system.cluster.kill();
  }
  console.table(rows);
  return { rows };
});
