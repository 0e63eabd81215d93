/** The warnings that operators get about changed settings, and when a shard may be removed. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { readShardsRequest, type ShardSettings } from '../../../src/platform/config/shards.ts';
import { slotsThatNeed } from '../../../src/cluster/admin/removed-shards.ts';
import { restartWarnings, ShardList } from '../../../src/cluster/admin/shard-list.ts';
import { openEmbeddedStore } from '../../../src/storage/embedded/store.ts';
import { encodeRecord, movedKey } from '../../../src/storage/slots/records.ts';
import { temporaryFolder } from '../../../harness/servers/holdfast.ts';
import { usePatientDisk } from '../../storage/patient-disk.ts';

usePatientDisk();

const S0: ShardSettings = { name: 's0', engine: 'etcd', endpoints: ['http://a:1', 'http://b:1'], weight: 1 };

async function folder(): Promise<string> {
  const { path, remove } = await temporaryFolder();
  onTestFinished(remove);
  return path;
}

it.each<[string, Partial<ShardSettings>]>([
  ['endpoints', { endpoints: ['http://a:1'] }],
  ['tls', { tls: { ca: 'ca.pem' } }],
  ['auth', { auth: { username: 'holdfast', passwordFile: 'password' } }],
  ['quotaBytes', { quotaBytes: 1_000 }],
])('warns that new %s need a restart', (setting, change) => {
  expect(restartWarnings([S0], [{ ...S0, ...change }])).toEqual([
    expect.stringMatching(`shard s0 has new settings \\(${setting}\\).*restart is required`),
  ]);
});

it('needs no restart for weights, new shards, or endpoints in another order', () => {
  const reordered = { ...S0, weight: 2, endpoints: S0.endpoints.toReversed() };
  expect(restartWarnings([S0], [reordered, { ...S0, name: 's1', endpoints: ['http://c:1'] }])).toEqual([]);
});

it('logs once in each process that it needs a restart', () => {
  const plan = { version: 0, shards: [S0], movesPerSecond: 1, paused: false, before: {}, at: '', by: '' };
  const list = new ShardList(plan);
  const warnings: unknown[] = [];
  const log = { info: () => {}, error: () => {}, warn: (...args: unknown[]) => void warnings.push(args[1]) };
  list.start({ prepare: () => {}, publish: () => {}, log });
  for (const version of [1, 2])
    list.follow({ ...plan, version, shards: [{ ...S0, endpoints: ['http://c:1'] }] });
  expect(warnings).toEqual([expect.stringContaining('restart is required')]);
});

it('counts a slot that is on its way to a removed shard', async () => {
  const path = await folder();
  const [kept, removed] = ['s0', 's1'].map((name) => openEmbeddedStore({ name, folder: join(path, name) }));
  const move = (slot: number, shard: string, pending: boolean) => ({
    put: movedKey(slot),
    value: encodeRecord({ epoch: 2, shard, term: 'a', checkpoint: null, pending }),
  });
  await kept.txn({ compares: [], changes: [move(1, 's1', true), move(2, 's1', false), move(3, 's2', true)] });
  expect(await slotsThatNeed(removed, [kept])).toBe(1);
  await Promise.all([kept.close(), removed.close()]);
});

it('sends absolute paths of files that exist only on the server, and leaves a region named ca alone', async () => {
  const path = await folder();
  const shard = { name: 's0', engine: 'etcd', place: 'west', endpoints: { ca: 'https://a:1' } };
  const places = [{ name: 'west', regions: ['ca'] }];
  writeFileSync(
    join(path, 'shards.yaml'),
    JSON.stringify({ places, shards: [{ ...shard, tls: { ca: 'ca.pem' } }] }),
  );
  expect(readShardsRequest(join(path, 'shards.yaml'))).toEqual({
    places,
    shards: [{ ...shard, tls: { ca: join(path, 'ca.pem') } }],
  });
});
