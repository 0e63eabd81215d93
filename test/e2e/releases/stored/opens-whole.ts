/** Tests that this version reads all data that a released version wrote. */
import { readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { dumpJournal } from '../../../../src/cli/journal.ts';
import { GROUPS } from '../../../../src/lock/journal/group-checkpoint.ts';
import { PROVISION_MS, shardOn, type EtcdCluster } from '../../../../harness/servers/etcd.ts';
import { spawnHoldfast, type HoldfastServer } from '../../../../harness/servers/holdfast.ts';
import { HttpClient } from '../../http.ts';
import {
  commitLogOf,
  countGroupCheckpoints,
  hasGroupCheckpoints,
  hasTokenFloor,
  hasWideSessions,
  recordsOf,
  restore,
} from './fixture.ts';
import {
  comeBack,
  expectClaims,
  expectGoesOn,
  expectQueue,
  expectWideSession,
  listed,
  WIDE_SESSIONS,
} from './locks.ts';
import { expectRecords, expectUnknownAge, PARTS } from './records.ts';
import { useFolder } from '../../../folder.ts';

/** @param startStore starts an etcd; if omitted, the shards are embedded */
export function opensWhole(release: string, startStore?: () => Promise<EtcdCluster>): void {
  const folder = useFolder();
  let etcd: EtcdCluster | undefined;
  let server: HoldfastServer | undefined;
  let before: unknown[];
  beforeAll(async () => {
    etcd = await startStore?.();
    before = await restore(release, { folder, ...(etcd && { etcd }) });
  }, PROVISION_MS);
  afterAll(async () => {
    await server?.kill();
    await etcd?.stop();
  });

  it('has checkpoints and later journal entries', async () => {
    const lines: string[] = [];
    const shards = join(folder, 'shards.json');
    if (etcd !== undefined) await writeFile(shards, JSON.stringify({ shards: [shardOn(etcd)] }));
    const data = join(folder, 'data');
    const where = etcd === undefined ? { data } : { data, shards };
    expect(await dumpJournal({ ...where, json: true }, (line) => lines.push(line))).toBe(0);
    const kinds = lines.map((line) => (JSON.parse(line) as { kind: string }).kind);
    expect(new Set(kinds)).toEqual(new Set(['checkpoint', 'entry']));
    if ((await recordsOf(release, { folder, ...(etcd && { etcd }) })).length === 0) return;
    for (const stored of ['"effect":"raised"', '"record":"forced"', '"record":"expired"'])
      expect(
        lines.some((line) => line.includes(stored)),
        stored,
      ).toBe(true);
  });

  if (hasGroupCheckpoints(release))
    it('has a checkpoint of every group in every shard', async () => {
      const counts = await countGroupCheckpoints({ folder, ...(etcd && { etcd }) });
      expect(counts).toEqual(counts.map(() => GROUPS));
    });

  const log = commitLogOf(release);
  if (startStore === undefined && log !== undefined)
    it('crashed with commits that are only in its log', async () => {
      await restore(release, { folder: join(folder, 'crashed') });
      const has = async (file: string): Promise<boolean> => {
        const files = ['s0', 's1'].map((shard) => readFile(join(folder, 'crashed', 'data', shard, file)));
        return Buffer.concat(await Promise.all(files)).includes(`${WIDE_SESSIONS[1]}/39`);
      };
      expect([await has(log), await has('data.mdb')]).toEqual([true, false]);
    });

  it('is served: claims, queues, sessions, delays and tokens that have ended', async () => {
    // Opening a shard applies its commit log, and the server must be the one that does it.
    if (etcd === undefined) {
      await rm(join(folder, 'data'), { recursive: true });
      await restore(release, { folder });
    }
    server = await spawnHoldfast({ folder, ...(etcd && { etcd: [etcd.endpoints] }) });
    await server.listening();
    const http = new HttpClient(server.url);
    const waiters = comeBack(http);
    expect(await listed(http)).toEqual(before);
    await expectQueue(http, waiters);
    await expectClaims(http);
    const records = await recordsOf(release, { folder, ...(etcd && { etcd }) });
    for (const [i, stored] of records.entries()) await expectRecords(http, PARTS[i], stored);
    if (records.length === 0) await expectUnknownAge(http);
    await expectGoesOn(http);
    if (hasWideSessions(release)) for (const id of WIDE_SESSIONS) await expectWideSession(http, id);
    expect(server.output).not.toMatch(/damaged/);
    // After a restore, the tokens of every slot start from the clock, also of a slot that had no lock.
    if (hasTokenFloor(release, { folder, ...(etcd && { etcd }) }))
      expect((await http.acquire('never-used')).body.fencingToken).toBeGreaterThan(10 ** 15);
  });
}
