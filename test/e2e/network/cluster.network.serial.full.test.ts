/** The slower cases of `holdfast cluster`. */
import { expect, test } from 'vitest';
import type { Report } from '../../../harness/network/lifecycle.ts';
import type { RestoreReport } from '../../../harness/network/restores.ts';
import { runCase, sandboxMissing } from './expectations.ts';

const ended = (code: number, output: RegExp) => ({ code, output: expect.stringMatching(output) });

test.skipIf(sandboxMissing)('machines can have host names and IPv6 addresses', async () => {
  const { processes, doctors } = await runCase<Report<'host-names'>>('host-names', 'leader');
  expect(processes.toSorted()).toEqual(['[fd00:2::1]:7420', 'one.test:7420', 'three.test:7420']);
  for (const report of doctors) {
    expect(report.match(/^ok +etcd\.leader/gm), report).toHaveLength(3);
    expect(report).not.toMatch(/^fail/m);
  }
});

test.skipIf(sandboxMissing)(
  'the guide sets up a cluster that survives a machine, and replaces it',
  async () => {
    const report = await runCase<Report<'replacement'>>('replacement', 'leader');
    expect(report.firstUse).toContain('it is mine');
    expect(report.survivors).toEqual(['10.0.0.1:7420', '10.0.0.2:7420']);
    expect(report.wiped).toContain('already has a member m3, whose data is not on this machine');
    expect(report.withoutKeys).toEqual(ended(66, /lacks the current API keys/));
    expect(report.unexpected).toEqual(ended(69, /does not expect m3 yet/));
    expect(report.withoutDisk).toContain('must not vote again');
    expect(report.sameFolder).toEqual(ended(0, /holdfast-etcd\.service is not running/));
    expect(report.sameMember).toEqual(ended(69, /already has a member m3/));
    expect(report.last).toEqual(['10.0.0.1:7420', '10.0.0.5:7420']);
    expect(JSON.parse(report.seenByLaterKey)).toMatchObject({ held: true });
    expect(report.shards.match(/10\.0\.0\.\d/g)).toEqual(['10.0.0.1', '10.0.0.2', '10.0.0.5']);
  },
);

test.skipIf(sandboxMissing)('a cluster grows, and its restore survives a kill and power cuts', async () => {
  const report = await runCase<RestoreReport<'interrupted-restore'>>('interrupted-restore', 'leader');
  expect.soft(report.grown).toContain('10.0.0.4:7420');
  expect.soft(report.unprepared).toEqual(ended(64, /not prepared/));
  expect.soft(report.whileRunning).toEqual(ended(69, /still runs on m2, m3/));
  expect
    .soft(report.tooShort)
    .toEqual(Array(2).fill(ended(65, /too short, because the data that is replaced/)));
  expect.soft(report.killed.code).toBe(137);
  expect.soft(report.waiting).toEqual(Array(3).fill(ended(0, /Run this command on the other machines/)));
  expect.soft(report.listeningEarly).toEqual([]);
  expect.soft(report.acceptors).toHaveLength(1);
  expect.soft(report.late).toMatch(/m[12] has accepted the restore/);
  expect.soft(report.late).not.toContain('warning');
  expect.soft(report.last).toEqual(['10.0.0.1:7420', '10.0.0.3:7420', '10.0.0.4:7420']);
  expect.soft(report.isSavedHeld).toBe(true);
  expect.soft(report.nextToken).toBeGreaterThan(report.lostToken);
  expect.soft(report.etcdFiles).toEqual(['member', expect.stringMatching(/^replaced\./)]);
  expect.soft(report.owners[0]).toBe(report.owners[1]);
  expect.soft(report.repeated).toEqual([ended(0, /already restored/), ended(65, /--attempt 2/)]);
});

test.skipIf(sandboxMissing)("a new cluster takes over another's backup only when it is told to", async () => {
  const report = await runCase<RestoreReport<'lost-cluster'>>('lost-cluster', 'leader');
  expect.soft(report.rejected).toEqual(ended(65, /--replace-cluster/));
  expect.soft(report.listeningThen).toEqual([2]);
  expect.soft(report.replaced).toMatch(new RegExp(`id is now ${report.id}\\. Clients must pin`));
  expect.soft(report.etcdLog).toContain('must not vote again');
  expect.soft(report.again).toMatch(/^warning: .*no record of the data that is replaced/m);
  expect.soft(report.held).toEqual([true, true]);
});
