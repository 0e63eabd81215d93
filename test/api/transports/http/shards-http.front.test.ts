/** The operator calls over HTTP: which bodies and which callers they reject. */
import { afterEach, expect, test } from 'vitest';
import { makeKey } from '../../../../src/platform/config/access/keys.ts';
import { checkKeysFile } from '../../../../src/platform/config/access/keys.ts';
import { Authenticator } from '../../../../src/api/identity/auth.ts';
import type { ShardOperations } from '../../../../src/api/transports/http/handlers/shards.ts';
import { HttpClient } from '../../../e2e/http.ts';
import { type Rig, startRig } from '../../rig/rig.ts';

let rig: Rig | undefined;
afterEach(() => rig?.stop());

const asked: unknown[][] = [];
const record =
  (name: string) =>
  async (...args: unknown[]): Promise<object> => {
    asked.push([name, ...args]);
    return { name };
  };
const operations = {
  status: record('status'),
  plan: record('plan'),
  planBalance: record('planBalance'),
  apply: record('apply'),
  setPaused: record('setPaused'),
  undo: () =>
    Promise.reject(
      Object.assign(new Error('somebody was first'), { name: 'OperatorRejection', code: 'shards_changed' }),
    ),
} as unknown as ShardOperations;

const shards = [{ name: 's0', engine: 'embedded', weight: 2 }];

test('a body can describe 128 shards of five members each', async () => {
  rig = await startRig({ shardOperations: operations });
  const many = Array.from({ length: 128 }, (_, shard) => ({
    name: `s${shard}`,
    engine: 'etcd',
    endpoints: [...'abcde'].map((member) => `http://${member}.s${shard}.${'subdomain.'.repeat(10)}test:2379`),
  }));
  const { status } = await new HttpClient(rig.url).call('POST', '/v1/shards/plan', {
    body: { shards: many },
  });
  expect(status).toBe(200);
});

test('an invalid body is rejected without effect, and the error names the field', async () => {
  rig = await startRig({ shardOperations: operations });
  const http = new HttpClient(rig.url);
  asked.length = 0;
  for (const [call, body, pointer, detail] of [
    ['plan', {}, 'shards', /shards is .*allowed: a list of 1–128 shards/],
    ['apply', { shards: [{ ...shards[0], weight: -1 }] }, 'shards', /shards\[0\]\.weight is -1; allowed/],
    ['apply', { shards: [{ ...shards[0], weight: 0 }] }, 'shards', /at least one above 0/],
    ['apply', { shards, balance: true }, 'balance', /unknown/],
    ['plan', { shards, balance: true }, 'shards', /must be absent/],
    ['plan', { balance: 1 }, 'balance', /true or false/],
    ['apply', { shards, movesPerSecond: 0 }, 'movesPerSecond', /from 1 to 10000/],
    ['apply', { shards, version: 'x' }, 'version', /integer/],
    ['pause', { shards }, 'shards', /unknown/],
    ['restored', {}, 'shard', /name of a shard/],
    ['restored', { shard: 's0', longestTtlMs: 999 }, 'longestTtlMs', /from 1000 to 86400000/],
    ['restored', { shard: 's0', unnoticed: 1 }, 'unnoticed', /true or false/],
    ['restored', { shard: 's0', acceptTwoHolders: 'yes' }, 'acceptTwoHolders', /true or false/],
    ['restored', { shard: 's0', longestTtlMs: 1_000, acceptTwoHolders: true }, 'longestTtlMs', /absent/],
    ['restored', { shard: 's0', shards }, 'shards', /unknown/],
    ['lost', {}, 'shard', /name of a shard/],
    ['lost', { shard: 's0', longestTtlMs: 0 }, 'longestTtlMs', /from 1000 to 86400000/],
    ['lost', { shard: 's0', unnoticed: true }, 'unnoticed', /unknown/],
  ] as const) {
    const { status, body: problem } = await http.call('POST', `/v1/shards/${call}`, { body });
    expect([status, problem.code], JSON.stringify(body)).toEqual([400, 'bad_request']);
    const error = problem.errors.find((one: { pointer: string }) => one.pointer === pointer);
    expect(error?.detail, JSON.stringify(problem.errors)).toMatch(detail);
  }
  expect((await http.call('GET', '/v1/shards?brief=maybe')).status).toBe(400);
  expect(asked).toEqual([]);
});

test('a valid call is executed, and a rejection keeps its code', async () => {
  rig = await startRig({ shardOperations: operations });
  const http = new HttpClient(rig.url);
  asked.length = 0;
  const post = (call: string, body: object) => http.call('POST', `/v1/shards/${call}`, { body });
  expect((await post('plan', { shards })).body).toEqual({ name: 'plan' });
  expect((await post('plan', { balance: true, movesPerSecond: 9 })).body).toEqual({ name: 'planBalance' });
  expect((await post('apply', { shards, version: 3 })).status).toBe(200);
  expect((await post('resume', { movesPerSecond: 5 })).status).toBe(200);
  expect((await post('undo', {})).body).toMatchObject({
    code: 'shards_changed',
    status: 409,
    detail: 'somebody was first',
  });
  expect(asked.map(([name]) => name)).toEqual([
    'plan',
    'planBalance',
    'apply',
    'status',
    'setPaused',
    'status',
  ]);
  expect(asked[2]).toMatchObject([
    'apply',
    { version: 3, file: { shards: [{ name: 's0', weight: 2 }] } },
    '',
  ]);
  expect(asked[4]).toEqual(['setPaused', false, '', 5]);
});

test('admin may look at the shards, only operate may change them', async () => {
  const keys = (['admin', 'operate', 'lock'] as const).map((right) => ({ right, ...makeKey() }));
  const entries = keys.map(({ id, hash, right }) => ({ id, hash, principal: right, rights: [right] }));
  const auth = new Authenticator(checkKeysFile({ keys: entries }, 'keys.yaml'));
  rig = await startRig({ shardOperations: operations, auth });
  const statuses: Record<string, number[]> = {};
  for (const { key, right } of keys) {
    const http = new HttpClient(rig.url, key);
    const looked = await http.call('GET', '/v1/shards');
    const changed = await http.call('POST', '/v1/shards/pause');
    statuses[right] = [looked.status, changed.status];
  }
  expect(statuses).toEqual({ admin: [200, 403], operate: [200, 200], lock: [403, 403] });
});
