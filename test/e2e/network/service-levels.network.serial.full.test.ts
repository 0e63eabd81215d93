/** `holdfast slo` from two hosts, on a cluster behind HAProxy. It prints the three merged reports. */
import { expect, test } from 'vitest';
import { RATE, type ServiceLevels } from '../../../harness/network/service-levels.ts';
import { isMeasured } from '../../../loadtest/slo/records.ts';
import { provideProgram } from '../../../src/cli/dev/programs/table.ts';
import { runCase, sandboxMissing } from './expectations.ts';

test.skipIf(sandboxMissing)(
  'two drivers tell a healthy cluster, a slow etcd and a starved driver apart',
  async () => {
    await provideProgram('haproxy');
    const { healthy, slowEtcd, starvedDriver, locksLeft } = await runCase<ServiceLevels>(
      'service-levels',
      'leader',
    );
    console.log(healthy.text, slowEtcd.text, starvedDriver.text);
    const { result } = healthy.outcome.profiles[0].runs.find(isMeasured)!;
    expect(healthy.exitCode).toBe(0);
    expect(result.offered / RATE).toBeCloseTo(1, 1);
    expect(result.servers!.processes).toHaveLength(3);
    expect(slowEtcd.exitCode).toBe(1);
    expect(slowEtcd.text).toMatch(/MISSED\n.*the limit was the commits.*add a shard/s);
    expect(starvedDriver.exitCode).toBe(1);
    expect(starvedDriver.text).toMatch(/inconclusive\n.*the limit was the driver/s);
    expect(locksLeft).not.toContain('trial/');
  },
);
