/** The slower cases of `holdfast cluster`. */
import { expect, test } from 'vitest';
import type { Report } from '../../../harness/network/lifecycle.ts';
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
