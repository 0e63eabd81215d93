/** Tests what a process reports about itself, and what it does after it was frozen. */
import { expect, test } from 'vitest';
import { LIMITS } from '../../../src/platform/limits.ts';
import { pause } from '../../../harness/servers/holdfast.ts';
import { lockPath } from '../http.ts';
import { BinarySocket, JsonSocket } from '../../../harness/sockets.ts';
import type { Suite } from '../stores.ts';
import { until } from '../../../harness/patience.ts';

export const process: Suite = (stage) => {
  const shards = stage.store === 'etcd' ? ['s0', 's1'] : ['s0'];

  test('reports that it is alive and ready, and what it serves', async () => {
    const { http, server } = stage;
    expect(server.output).toMatch(
      new RegExp(`holdfast listening on http://127\\.0\\.0\\.1:${server.port}\\b`),
    );
    expect(server.output).not.toContain('byte-order mark');
    expect((await http.call('GET', '/healthz')).status).toBe(200);
    const ready = await http.call('GET', '/readyz');
    expect(ready.status).toBe(200);
    for (const shard of shards) expect(JSON.stringify(ready.body)).toContain(`"${shard}"`);
    const cluster = await http.call('GET', '/v1/cluster');
    expect(cluster.status).toBe(200);
    const text = JSON.stringify(cluster.body);
    for (const shard of shards) expect(text).toContain(`"${shard}"`);
    const openapi = await http.call('GET', '/openapi.json');
    expect(openapi.body.openapi).toMatch(/^3\.1/);
    expect(Object.keys(openapi.body.paths)).toContain('/v1/locks/{name}');
  });

  test('has the metrics whose names do not change', async () => {
    const { http } = stage;
    await http.acquire('measured/held');
    const { lockToken } = (await http.acquire('measured')).body;
    await http.acquire('measured');
    await http.release('measured', lockToken);
    // Workers update their gauges only at intervals.
    await until(
      async () => {
        const { body } = await http.call('GET', '/metrics');
        expect(body).toMatch(/^holdfast_held [1-9]/m);
        expect(body).toMatch(/^holdfast_hold_seconds_count [1-9]/m);
      },
      { interval: 100 },
    );
    const { body } = await http.call('GET', '/metrics');
    for (const name of [
      'holdfast_op_duration_seconds',
      'holdfast_hold_seconds',
      'holdfast_held',
      'holdfast_commit_duration_seconds',
      'holdfast_commit_ops',
      'holdfast_sockets',
    ]) {
      expect(body).toContain(`# TYPE ${name} `);
    }
    expect(body).toMatch(/^holdfast_ops_total\{[^}]*op="acquire"[^}]*\} [1-9]/m);
    expect(body).toMatch(/^holdfast_ops_total\{[^}]*code="lock_held"[^}]*\} [1-9]/m);
    for (const shard of shards) {
      expect(body).toMatch(new RegExp(`^holdfast_shard_up\\{shard="${shard}"\\} 1$`, 'm'));
      expect(body).toMatch(new RegExp(`^holdfast_slots_owned\\{shard="${shard}"\\} [1-9]`, 'm'));
    }
    const slots = [...body.matchAll(/^holdfast_slots_owned\{.*\} (\d+)$/gm)].map((match) => Number(match[1]));
    expect(slots.reduce((sum: number, count: number) => sum + count, 0)).toBe(4096);
    expect(body).not.toContain('measured');
  });

  test('requests that were sent while it was frozen, and may have been abandoned, acquire no lock', async () => {
    const { http, server } = stage;
    const json = await JsonSocket.open(server.wsUrl);
    const binary = await BinarySocket.open(server.wsUrl);
    server.signal('SIGSTOP');
    const pending = json.ask({ op: 'acquire', name: 'frozen/json' });
    const packed = binary.askAll([{ op: 'acquire', name: 'frozen/binary' }]);
    const givenUp = http.call('POST', lockPath('frozen/http'), { body: {}, timeoutMs: 500 });
    await expect(givenUp).rejects.toThrow(/timeout/);
    await pause(LIMITS.peerSilenceMs);
    server.signal('SIGCONT');
    expect(await pending).toMatchObject({ status: 503, code: 'overloaded', retryable: true });
    expect(await packed).toMatchObject([{ status: 503 }]);
    expect((await json.ask({ op: 'acquire', name: 'thawed/json' })).status).toBe(201);
    await until(async () => expect((await http.acquire('thawed/http')).status).toBe(201));
    for (const way of ['json', 'binary', 'http']) {
      expect((await http.get(`frozen/${way}`)).body).toMatchObject({ held: false });
    }
    json.close();
    binary.close();
  });
};
