/**
 * Tests `holdfast up --full --observe`: the metrics that its Prometheus collects, and the alerts that it
 * raises.
 */
import { readdirSync, readFileSync, statSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { drawGraph, drawTable, readPanels } from './draw-panels.ts';
import { postgresFolder } from '../../../../src/cli/dev/local-archive.ts';
import { isFree } from '../../../../src/cli/dev/servers/ports.ts';
import { etcdMissing } from '../../../servers/missing/etcd.ts';
import { ROOT, temporaryFolder } from '../../../../harness/servers/holdfast.ts';
import { kafkaMissing } from '../../../servers/missing/kafka.ts';
import { postgresMissing } from '../../../servers/missing/postgres.ts';
import { prometheusMissing } from '../../../servers/missing/prometheus.ts';
import { redisMissing } from '../../../servers/missing/redis.ts';
import { holdfast } from '../../command.ts';
import { queryInfinity, type InfinityTarget } from './infinity.ts';
import { planPorts } from '../up.ts';
import { Watched } from './watched.ts';
import { until } from '../../../../harness/patience.ts';

const TIMEOUT = { timeout: 60_000, interval: 200 };

type Target = { readonly expr: string } | InfinityTarget;

const BOARDS = join(ROOT, 'deploy/grafana/dashboards');
const boards = readdirSync(BOARDS).map(
  (name) => JSON.parse(readFileSync(join(BOARDS, name), 'utf8')) as { panels: { targets: Target[] }[] },
);
const targets = boards.flatMap(({ panels }) => panels.flatMap((panel) => panel.targets));
const queries = targets
  .flatMap((target) => ('expr' in target ? target.expr : []))
  .map((query) => query.replaceAll('$__rate_interval', '3s'));

const isMissing = etcdMissing || prometheusMissing || redisMissing || kafkaMissing || postgresMissing;

describe.skipIf(isMissing)('holdfast up --full --observe', () => {
  let folder: Awaited<ReturnType<typeof temporaryFolder>>;
  let watched: Watched;
  let isContended = true;
  let load: Promise<void>;
  let isOver = false;

  beforeAll(async () => {
    process.env['HOLDFAST_REQUEST_TIMEOUT_MS'] = '1000';
    folder = await temporaryFolder();
    const port = await planPorts(folder.path);
    watched = new Watched(folder.path, port);
    await watched.start();
    load = useLocks();
  });

  afterAll(async () => {
    delete process.env['HOLDFAST_REQUEST_TIMEOUT_MS'];
    isOver = true;
    await load;
    await watched.stop();
    await rm(postgresFolder(join(folder.path, 'up')), { recursive: true, force: true });
    await folder.remove();
  });

  const call = async (method: string, path: string, body?: object, token = ''): Promise<void> => {
    const headers = { 'content-type': 'application/json', 'holdfast-lock-token': token };
    const response = await fetch(`${watched.url}/v1/locks/${path}`, {
      method,
      headers,
      ...(body && { body: JSON.stringify(body) }),
    });
    await response.text();
  };

  /** Generates ordinary load on many locks in both shards, and contention on one lock. */
  async function useLocks(): Promise<void> {
    for (let i = 0; !isOver; i++) {
      const lockToken = crypto.randomUUID();
      const name = `order-${i % 100}`;
      const rivals = isContended
        ? Array.from({ length: 5 }, () => call('POST', 'hot', { waitMs: 20, owner: 'me' }))
        : [];
      await call('POST', name, { lockToken, owner: 'me' });
      await call('PUT', name, {}, lockToken);
      await call('GET', `${name}?consistency=cached`);
      const waiter =
        i % 10 === 0 ? call('POST', name, { ttlMs: 1_000, waitMs: 500, owner: 'me' }) : undefined;
      await call('DELETE', name, undefined, lockToken);
      await Promise.all([...rivals, waiter]);
    }
  }

  it('prints example commands that work', async () => {
    expect(statSync(join(folder.path, 'up')).mode & 0o077).toBe(0);
    const { output } = watched.up;
    const commands = [...output.matchAll(/^  \S*node \S+main\.js (.*)$/gm)].map(([, words]) => words);
    const [take, query] = commands.slice(-2).map((words) => words.split(' '));
    expect(await holdfast(take, folder.path)).toMatchObject({ code: 0 });
    await until(async () => {
      const { stdout } = await holdfast(query, folder.path);
      expect(stdout).toMatch(/\tgranted\tdeploy\t[^]*\treleased\tdeploy\t/);
    }, TIMEOUT);
  });

  it('serves the web pages of Prometheus', async () => {
    const page = await fetch(watched.addressOf('prometheus'));
    expect([page.status, await page.text()]).toEqual([200, expect.stringContaining('<title>Prometheus')]);
  });

  it('has data for each query of the dashboards', async () => {
    expect(queries.length).toBeGreaterThan(25);
    for (const query of queries)
      await until(async () => expect(await watched.query(query), query).not.toEqual([]), TIMEOUT);
  });

  it('responds to the queries of the lock panels, with all their columns', async () => {
    const queries = targets.filter((target) => 'url' in target);
    expect(queries).toHaveLength(4);
    for (const query of queries) {
      await until(async () => {
        const rows = await queryInfinity(watched.url, query);
        for (const { text, type } of query.columns) {
          const value =
            type === 'string' ? expect.stringMatching(/^(hot|order-\d+|me)$/) : expect.any(Number);
          expect(
            rows.map((row) => row[text]),
            `${query.url} ${text}`,
          ).toContainEqual(value);
        }
        // Infinity builds a series only from sorted times.
        const times = rows.flatMap((row) => (row['time'] as number | undefined) ?? []);
        expect(times).toEqual(times.toSorted((a, b) => a - b));
        expect(times).toHaveLength(query.parser === 'jq-backend' ? rows.length : 0);
      }, TIMEOUT);
    }
  });

  it('has panels that can be drawn without Grafana', async () => {
    const to = Date.now() / 1_000;
    const span = { prometheus: watched.addressOf('prometheus'), from: to - 10, to, window: '3s' };
    const pictures = await Promise.all(
      readPanels().map((panel) =>
        panel.type === 'table' ? drawTable(panel, watched.url) : drawGraph(panel, span),
      ),
    );
    for (const words of [
      'Commit latency by shard',
      's0 P50',
      's1 P99',
      'minutes',
      'ms',
      'Most contended',
      'hot',
    ])
      expect(pictures.join()).toContain(`>${words}<`);
  });

  it('warns of a contended lock, in Slack only, and clears', async () => {
    await until(async () => expect(await watched.firing()).toContain('HoldfastContention'), TIMEOUT);
    await until(
      () => expect(watched.messages.join()).toContain('FIRING warning: HoldfastContention'),
      TIMEOUT,
    );
    isContended = false;
    await until(async () => expect(await watched.firing()).toEqual([]), TIMEOUT);
    expect(watched.pages).toEqual([]);
  });

  it('pages once for a shard whose etcd is dead, and clears', async () => {
    const restart = watched.killEtcd('s1');
    const all = ['EtcdMemberDown', 'HoldfastErrors', 'HoldfastShardDown'];
    await until(async () => expect(await watched.firing()).toEqual(expect.arrayContaining(all)), TIMEOUT);
    restart();
    await until(async () => expect(await watched.firing()).toEqual([]), TIMEOUT);
    await until(() => expect(watched.pages.at(-1)?.event_action).toBe('resolve'), TIMEOUT);
    const summaries = watched.pages.map(({ payload }) => payload.summary);
    expect([...new Set(summaries)]).toEqual([expect.stringMatching(/cannot reach shard s1$/)]);
    expect(watched.pages[0].payload.custom_details['runbook']).toBe(
      'docs/operating/alerts.md#holdfastsharddown',
    );
  });

  it('stops every server that it started', async () => {
    isOver = true;
    await load;
    await watched.stop();
    const ports = [...watched.up.output.matchAll(/127\.0\.0\.1:(\d+)/g)].map(([, port]) => Number(port));
    expect(ports.length).toBeGreaterThan(10);
    for (const port of new Set(ports)) expect(await isFree(port)).toBe(true);
  });
});
