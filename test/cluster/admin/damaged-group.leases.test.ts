/** Commands that load slots skip a damaged group checkpoint, as a takeover does, and warn. */
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { openStore } from '../../../src/storage/open.ts';
import { decodeSlotRecord, groupCheckpointKey, SLOT_PREFIX } from '../../../src/storage/slots/records.ts';
import { prefixEnd } from '../../../src/storage/store.ts';
import { holdfast } from '../../cli/command.ts';
import { doctor } from '../../cli/doctor/report.ts';
import { acquireAll } from '../../cli/maintenance/locks.ts';
import { startHoldfast, temporaryFolder } from '../../../harness/servers/holdfast.ts';
import { prepareTwoShards } from '../../two-shards.ts';

it('doctor and restore warn of a damaged group checkpoint', async () => {
  const { path, remove } = await temporaryFolder();
  onTestFinished(remove);
  prepareTwoShards(join(path, 'data'));
  const server = await startHoldfast({ folder: path, args: ['--workers', '1'] });
  onTestFinished(() => server.kill());
  const run = (words: string) => holdfast(words.split(' '), path, { HOLDFAST_URL: server.url });
  await acquireAll(server, 'kept');
  expect(await run('shards backup saved')).toMatchObject({ code: 0 });
  await server.kill();

  const store = openStore({ name: 's1', engine: 'embedded', endpoints: [], weight: 1 }, join(path, 'data'));
  const { entries } = await store.range(SLOT_PREFIX, prefixEnd(SLOT_PREFIX), { limit: 1 });
  const key = groupCheckpointKey(decodeSlotRecord(entries[0].value).owner!, 0);
  await store.txn({ compares: [], changes: [{ put: key, value: new Uint8Array(1) }] });
  await store.close();

  const findings = (await doctor([], path)).lines('start.shard');
  const { code, stderr } = await run('shards restore saved --shard s0 --longest-ttl 10m');
  const warning = `group checkpoint ${key} is damaged`;
  expect.soft(findings).toContainEqual(expect.stringMatching(`^warn s1: ${warning}`));
  expect([code, stderr]).toEqual([0, expect.stringMatching(`^warning: ${warning}[^\n]*\n$`)]);
});
