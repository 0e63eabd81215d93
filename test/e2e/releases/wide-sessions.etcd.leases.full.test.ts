/** A session with locks in many slots, through a rollback to a released version and the upgrade that follows. */
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { until } from '../../../harness/patience.ts';
import { type EtcdCluster, PROVISION_MS, startTestEtcd } from '../../../harness/servers/etcd.ts';
import { temporaryFolder } from '../../../harness/servers/holdfast.ts';
import { etcdMissing } from '../../servers/missing/etcd.ts';
import { releaseMissing } from '../../servers/missing/release.ts';
import { type ManagedProcess, Processes } from '../../../harness/servers/processes.ts';
import { LATEST_RELEASE, provideRelease } from '../../../harness/servers/release.ts';
import { HttpClient } from '../http.ts';

const TTL_MS = 600_000;
const LOCKS_PER_STEP = 40;
/** For rounding, and for the drift that a handover allows. */
const SLACK_MS = 20;
const PATIENT = { timeout: 60_000, interval: 50 };

describe.skipIf(etcdMissing || releaseMissing)('a wide session beside the previous release', () => {
  let folder: Awaited<ReturnType<typeof temporaryFolder>>;
  let etcd: EtcdCluster;
  let processes: Processes;
  let sessionId: string;
  const names: string[] = [];

  beforeAll(async () => {
    folder = await temporaryFolder();
    etcd = await startTestEtcd();
    const args = ['--workers', '1', '--request-timeout-ms', '60000'];
    const env = { HOLDFAST_ALLOW_ROLLBACK: 'on' };
    processes = await Processes.start({ count: 2, etcd: [etcd.endpoints], folder: folder.path, args, env });
    await processes.settled();
  }, PROVISION_MS);
  afterAll(async () => {
    await processes?.kill();
    await etcd?.stop();
    await folder?.remove();
  });

  async function acquireMore({ url }: ManagedProcess): Promise<void> {
    const more = Array.from({ length: LOCKS_PER_STEP }, (_, i) => `lock-${names.length + i}`);
    const responses = await Promise.all(more.map((name) => new HttpClient(url).acquire(name, { sessionId })));
    expect(responses.map(({ status }) => status)).toEqual(more.map(() => 201));
    names.push(...more);
  }

  /** A lock that the keep-alive has left out has less time than it promises, because that has a head start. */
  async function expectRenewsAll({ url }: ManagedProcess): Promise<void> {
    const http = new HttpClient(url);
    await new Promise((resolve) => setTimeout(resolve, 10 * SLACK_MS));
    const sentAt = performance.now();
    const { status, body } = await http.session('PUT', sessionId);
    expect(status).toBe(200);
    for (const name of names) {
      const [holder] = (await http.get(name)).body.holders;
      expect(performance.now() + holder.expiresInMs + SLACK_MS, name).toBeGreaterThan(
        sentAt + body.expiresInMs,
      );
    }
  }

  /** A session that is taken for narrow costs an op for each of 4,096 slots, which many sessions turn into overload. */
  async function expectFewOps(process: ManagedProcess): Promise<void> {
    const sessionOps = async (): Promise<number> => {
      const pages = await Promise.all(
        processes.places.map(async ({ url }) => (await fetch(`${url}/metrics`)).text()),
      );
      const samples = [...pages.join('\n').matchAll(/general_path.*reason="session".* (\d+)$/gm)];
      return samples.reduce((sum, [, value]) => sum + Number(value), 0);
    };
    await processes.settled();
    const before = await sessionOps();
    await expectRenewsAll(process);
    const ops = (await sessionOps()) - before;
    expect(ops).toBeGreaterThan(0);
    expect(ops).toBeLessThan(LOCKS_PER_STEP);
  }

  async function restartAs(process: ManagedProcess, program: string | undefined): Promise<void> {
    await process.stop();
    process.program = program;
    await process.start();
    await until(async () => (await process.slotsOwned()) > 1_000, PATIENT);
  }

  it('keeps all its locks, whichever version acquires, renews and owns them', async () => {
    const [first, second] = processes.places;
    const { path: older } = await provideRelease(LATEST_RELEASE);
    const opened = await new HttpClient(first.url).call('POST', '/v1/sessions', {
      body: { ttlMs: TTL_MS },
    });
    ({ sessionId } = opened.body);
    await acquireMore(first);
    await expectRenewsAll(second);
    await restartAs(second, older);
    for (const process of [first, second]) await acquireMore(process);
    for (const process of [first, second]) await expectRenewsAll(process);
    for (const process of [first, second]) await expectFewOps(process);
    await restartAs(first, older);
    await expectFewOps(first);
    first.program = undefined;
    await first.stop();
    await expectRenewsAll(second);
    await first.start();
    await second.stop();
    await expectRenewsAll(first);
    await acquireMore(first);
    await expectRenewsAll(first);
    const http = new HttpClient(first.url);
    expect((await http.session('DELETE', sessionId)).status).toBe(204);
    for (const name of names) expect((await http.get(name)).body.held, name).toBe(false);
  });
});
