/** How long the slots of a lost shard stay unserved, according to the records of the other shards. */
import { randomBytes } from 'node:crypto';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { LIMITS } from '../../../src/platform/limits.ts';
import { waitForLocks } from '../../../src/cluster/admin/lost-locks.ts';
import { openEmbeddedStore } from '../../../src/storage/embedded/store.ts';
import type { ShardStore } from '../../../src/storage/store.ts';
import { openCluster } from '../../../src/storage/slots/bootstrap.ts';
import { haltShard } from '../../../src/storage/slots/halt.ts';
import {
  changeTtlRecord,
  classOf,
  keptMsMax,
  recordTtl,
  promisedMs,
  readTtlRecord,
  untilFreeMs,
} from '../../../src/storage/slots/longest-ttl.ts';
import { usePatientDisk } from '../../storage/patient-disk.ts';

usePatientDisk();

const HOUR_MS = 3_600_000;
const UNNOTED = { waitMs: keptMsMax(), waitFrom: 'unnoted' };

let folder: string;
/** The empty shard and the surviving shards. */
let lost: ShardStore;
let others: ShardStore[];

beforeEach(async () => {
  folder = mkdtempSync(join(tmpdir(), 'holdfast-lost-locks-'));
  const open = (name: string): ShardStore => openEmbeddedStore({ name, folder: join(folder, name) });
  lost = open('s0');
  others = [open('s1'), open('s2')];
  const shards = others.map(({ name }) => ({ name, engine: 'embedded', endpoints: [], weight: 1 }) as const);
  await openCluster(others, { slots: LIMITS.slots, shards }, (bytes) => randomBytes(bytes).toString('hex'));
});

afterEach(async () => {
  await Promise.all([lost, ...others].map((store) => store.close()));
  rmSync(folder, { recursive: true, force: true });
});

it('is short if no client has requested a long TTL', async () => {
  const wait = await waitForLocks(lost, others, undefined);
  expect(wait).toEqual({ waitMs: untilFreeMs(LIMITS.ttlUnrecordedMs), waitFrom: 'noted' });
});

it('is the longest recorded TTL, which is also copied to the empty shard', async () => {
  await recordTtl([others], HOUR_MS);
  const known = { askedMs: classOf(HOUR_MS), notedMs: classOf(HOUR_MS), keptMs: keptMsMax() };
  expect(await waitForLocks(lost, others, undefined)).toEqual({
    waitMs: promisedMs(known),
    waitFrom: 'noted',
  });
  expect((await readTtlRecord(lost)).record).toEqual(known);
});

it('is the TTL that the operator states, even if that is shorter', async () => {
  await recordTtl([others], HOUR_MS);
  expect(await waitForLocks(lost, others, 5_000)).toEqual({ waitMs: untilFreeMs(5_000), waitFrom: 'stated' });
});

it('is the maximum TTL minus the time for which TTLs have been recorded', async () => {
  expect(await waitForLocks(lost, [], undefined)).toEqual(UNNOTED);
  await changeTtlRecord(others[1], (record) => ({ ...record, keptMs: HOUR_MS }));
  const waitMs = keptMsMax() - HOUR_MS;
  expect(await waitForLocks(lost, others, undefined)).toEqual({ waitMs, waitFrom: 'unnoted' });
});

it('distrusts the records of a shard that is halted as an older copy', async () => {
  await haltShard(others[0], 'test');
  expect(await waitForLocks(lost, others, undefined)).toEqual(UNNOTED);
});
