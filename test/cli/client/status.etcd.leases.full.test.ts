/** `holdfast status` and the problems in `/v1/cluster`, with real processes. The tests build on each other. */
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { Cluster } from '../../../harness/servers/cluster.ts';
import { PATIENT_SERVER } from '../../../harness/servers/failure-timeout.ts';
import type { ManagedProcess } from '../../../harness/servers/processes.ts';
import { until } from '../../../harness/patience.ts';
import { freePorts } from '../../../src/cli/dev/servers/ports.ts';
import { LIMITS } from '../../../src/platform/limits.ts';
import { VERSION } from '../../../src/platform/version.ts';
import { etcdMissing } from '../../servers/missing/etcd.ts';
import { holdfast } from '../command.ts';

const POLLED = { timeout: 60_000, interval: 100 };

describe.skipIf(etcdMissing)('holdfast status', () => {
  let cluster: Cluster;
  let first: ManagedProcess;
  let second: ManagedProcess;
  let gateway: ManagedProcess;

  const status = ({ url }: ManagedProcess, ...args: string[]) =>
    holdfast(['status', '--url', url, ...args], cluster.folder);

  /** Waits until the first process and the gateway both see this many owners, and no slot is in transit. */
  async function expectView(owners: number, lost: readonly ManagedProcess[]): Promise<void> {
    for (const { url } of [first, gateway]) {
      const report = await until(async () => {
        const body = (await (await fetch(`${url}/v1/cluster`)).json()) as any;
        expect(body.processes.map(({ link = 'up' }: any) => link)).toEqual(Array(owners).fill('up'));
        expect(body).toMatchObject({
          pending: { takeovers: 0, handovers: 0 },
          shards: [{ slots: LIMITS.slots }],
          upgrade: { final: true },
        });
        return body;
      }, POLLED);
      expect(report.lost).toMatchObject(lost.map(({ address }) => ({ address, at: expect.any(String) })));
    }
  }

  /** Waits until the first process and the gateway both report exactly these codes. */
  async function expectProblems(codes: readonly string[]): Promise<void> {
    for (const { url } of [first, gateway])
      await until(async () => {
        const { problems } = (await (await fetch(`${url}/v1/cluster`)).json()) as any;
        expect(problems.map(({ code }: any) => code)).toEqual(codes);
      }, POLLED);
  }

  beforeAll(async () => {
    cluster = await Cluster.inTemporaryFolder('status');
    await cluster.startShards(1, { members: 3 });
    const options = { env: PATIENT_SERVER, args: ['--workers', '1', '--expect-owners', '2'] };
    [first, second] = (await cluster.startProcesses(2, options)).places;
    gateway = cluster.stopLater(first.sibling('gateway', (await freePorts(1))[0]));
    await gateway.start('--role', 'gateway');
  });

  afterAll(() => cluster?.kill());

  it('lists the processes, the shards and the upgrade', async () => {
    await expectView(2, []);
    await expectProblems([]);
    const { code, stdout, stderr } = await status(gateway);
    expect([code, stderr]).toEqual([0, '']);
    const owner = ({ address }: ManagedProcess) =>
      expect.stringMatching(`^${address}\towner\t-\t${VERSION}\t[1-9]\\d+\tserving$`);
    expect(stdout.split('\n')).toEqual([
      ...[first, second].sort((a, b) => a.port - b.port).map(owner),
      `${gateway.address}\tgateway\t-\t${VERSION}\t0\tserving`,
      '',
      `s0\tetcd\t${LIMITS.slots}\tup`,
      '',
      'The upgrade is final.',
      '',
    ]);
  });

  it('exits with 1 while a member of etcd is down, also at a gateway, which asks no member', async () => {
    const [member] = cluster.shards[0].members;
    await member.kill();
    await expectProblems(['member_down']);
    const stderr = expect.stringMatching(
      /^holdfast: problem: The etcd member .* of shard s0 is down.*refused/,
    );
    expect(await status(gateway)).toMatchObject({ code: 1, stderr });
    const metrics = await (await fetch(`${gateway.url}/metrics`)).text();
    expect(metrics).toContain('holdfast_problems{code="member_down",severity="bad"} 1');
    await member.start();
    await expectProblems([]);
    expect((await status(first)).stdout).toContain(`${gateway.address}\tgateway\t-\t${VERSION}\t0\tserving`);
  });

  it('exits with 1 after a crash, although the slots have a new owner', async () => {
    await second.kill();
    await expectView(1, [second]);
    const { code, stdout } = await status(first, '--json');
    const { processes, problems } = JSON.parse(stdout);
    expect([code, problems]).toEqual([
      1,
      [expect.objectContaining({ code: 'owner_lost', subject: second.address })],
    ]);
    expect(processes).toContainEqual(expect.objectContaining({ address: second.address, state: 'lost' }));
  });

  it('forgets the loss when the address returns, and does not count a clean stop', async () => {
    await second.start();
    await expectView(2, []);
    await second.stop();
    await expectView(1, []);
    const stderr = expect.stringContaining('holdfast: The cluster has 1 slot owner instead of 2.');
    expect(await status(first)).toMatchObject({ code: 0, stderr });
  });

  it('exits with 1 while a shard is down', async () => {
    await Promise.all(cluster.shards[0].members.map((member) => member.kill()));
    const stderr = expect.stringContaining("holdfast: problem: Shard s0 can't be used");
    await until(async () => expect(await status(first)).toMatchObject({ code: 1, stderr }), POLLED);
  });
});
