/** `holdfast wait` and `--stop-timeout`, with real processes. The tests build on each other. */
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { freePorts } from '../../../src/cli/dev/servers/ports.ts';
import { LIMITS } from '../../../src/platform/limits.ts';
import { Cluster } from '../../../harness/servers/cluster.ts';
import { PATIENT_SERVER } from '../../../harness/servers/failure-timeout.ts';
import { etcdMissing } from '../../servers/missing/etcd.ts';
import type { ManagedProcess } from '../../../harness/servers/processes.ts';
import { LATEST_RELEASE, provideRelease } from '../../../harness/servers/release.ts';
import { releaseMissing } from '../../servers/missing/release.ts';
import { holdfast } from '../command.ts';

describe.skipIf(etcdMissing)('holdfast wait', () => {
  let cluster: Cluster;
  let first: ManagedProcess;
  let second: ManagedProcess;

  const wait = ({ url }: ManagedProcess, ...args: string[]) =>
    holdfast(['wait', '--url', url, ...args], cluster.folder);

  async function expectShares(standbys: number): Promise<void> {
    const { shards } = (await (await fetch(`${first.url}/v1/cluster`)).json()) as any;
    expect(shards[0].owners.filter(({ standby }: any) => standby !== null)).toHaveLength(standbys);
    const shares = [await first.slotsOwned(), await second.slotsOwned()];
    expect(shares[0] + shares[1]).toBe(LIMITS.slots);
    expect(Math.min(...shares)).toBeGreaterThan(0.45 * LIMITS.slots);
  }

  beforeAll(async () => {
    cluster = await Cluster.inTemporaryFolder('wait');
    await cluster.startShards(1);
    [first] = (
      await cluster.startProcesses(1, {
        env: { ...PATIENT_SERVER, HOLDFAST_FAILURE_TIMEOUT: '60s', HOLDFAST_ALLOW_ROLLBACK: 'on' },
        args: ['--workers', '1'],
      })
    ).places;
    second = first.sibling('second', (await freePorts(1))[0]);
  });

  afterAll(async () => {
    await second?.server?.kill();
    await cluster?.kill();
  });

  it('needs no standby for a single process', async () => {
    const { code, stdout } = await wait(first, '--json');
    expect([code, JSON.parse(stdout).settled]).toEqual([0, true]);
  });

  it('exits with 69 if no server responds', async () => {
    const stderr = expect.stringContaining('timed out after 1s, waiting for a response');
    expect(await wait(second, '--timeout', '1s')).toMatchObject({ code: 69, stderr });
  });

  it('waits for a process that has yet to start, for its share and for the copies', async () => {
    const [{ code }] = await Promise.all([wait(second), second.start()]);
    expect(code).toBe(0);
    await expectShares(2);
  });

  it.skipIf(releaseMissing)('works with a server of the latest release', async () => {
    await second.stop();
    second.program = (await provideRelease(LATEST_RELEASE)).path;
    await second.start();
    second.program = undefined;
    expect((await wait(second)).code).toBe(0);
    await expectShares(2);
  });

  it('expects no copies from a process that keeps none', async () => {
    await second.stop();
    await second.start('--standby', 'off', '--stop-timeout', '4s');
    expect((await wait(second)).code).toBe(0);
    await expectShares(1);
  });

  it('exits with 75, and names the process that it waits for', async () => {
    first.freeze();
    const stderr = expect.stringContaining(`${first.address} to respond`);
    expect(await wait(second, '--timeout', '1s')).toMatchObject({ code: 75, stderr });
  });

  it('the stop timeout ends a handover to a frozen process', async () => {
    expect(await second.stop()).toEqual({ code: 0, signal: null });
    expect(second.server.output).toContain('--stop-timeout is too short');
  });
});
