/**
 * Tests three processes on two etcd clusters of three members with every kind of
 * fault: the short form of `npm run bench -- faults`.
 */
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { failureTimes } from '../../../src/platform/failure-times.ts';
import { LIMITS } from '../../../src/platform/limits.ts';
import { checkLinearizable } from '../../../harness/proofs/porcupine.ts';
import { PROVISION_MS, startTestShards, type EtcdCluster } from '../../../harness/servers/etcd.ts';
import { etcdMissing } from '../../servers/missing/etcd.ts';
import { temporaryFolder } from '../../../harness/servers/holdfast.ts';
import { LONG_FAILURE_TIMEOUT, LONG_FAILURE_TIMEOUT_MS } from '../../../harness/servers/failure-timeout.ts';
import { Processes } from '../../../harness/servers/processes.ts';
import { Faults, faultTable, type EventReport } from '../../../harness/chaos/faults.ts';
import { ResponseLog } from '../../../harness/chaos/pauses.ts';

/** No request times out, however slow the machine is. The benchmark reports pauses that are too long. */
const REQUEST_TIMEOUT_MS = 30_000;

describe.skipIf(etcdMissing)('three processes on two shards of three members', () => {
  let folder: Awaited<ReturnType<typeof temporaryFolder>>;
  let shards: EtcdCluster[] = [];
  let processes: Processes | undefined;
  const reports: EventReport[] = [];

  beforeAll(async () => {
    folder = await temporaryFolder();
    shards = await startTestShards([3, 3]);
    const etcd = shards.map((shard) => shard.endpoints);
    processes = await Processes.start({
      count: 3,
      mixesFronts: true,
      etcd,
      folder: folder.path,
      args: ['--request-timeout-ms', String(REQUEST_TIMEOUT_MS)],
      env: LONG_FAILURE_TIMEOUT,
    });
    const faults = new Faults({
      processes,
      failureTimeoutMs: LONG_FAILURE_TIMEOUT_MS,
      shards,
      requestTimeoutMs: REQUEST_TIMEOUT_MS,
      rate: 240,
      groups: 48,
      contenders: 36,
      contended: 24,
      downMs: 3_000,
      memberAwayMs: 4_000,
      calmMs: 1_000,
      short: true,
      say: () => {},
    });
    await faults.run();
    reports.push(...faults.reports);
    console.log(faultTable(reports, ['p0', 'p1', 'p2']));
    expect(faults.claims).toBeGreaterThan(1_000);
    expect(faults.contenders.earlyReleases).toBeGreaterThan(0);
    expect(await checkLinearizable(faults.contenders.history)).toEqual([]);
  }, PROVISION_MS);

  afterAll(async () => {
    await processes?.kill();
    await Promise.all(shards.map((shard) => shard.stop()));
    await folder.remove();
  });

  const report = (words: string): EventReport => {
    const found = reports.find(({ event }) => event.includes(words));
    if (found === undefined) throw new Error(`no event "${words}"`);
    return found;
  };

  test('no two holders, no falling token, no lost grant, and no rejected request that took effect', () => {
    expect(reports.flatMap(({ violations }) => violations)).toEqual([]);
    expect(reports).toHaveLength(6);
  });

  test.each([
    ['kill -9 of p0', 0, LIMITS.goneGraceMs],
    ['frozen past its lease', 1, failureTimes(LONG_FAILURE_TIMEOUT_MS).silenceMs],
  ])('%s: its slots pause, and the others reject nothing', (words, process, leastMs) => {
    const { slotPauseMs, pauseMs, processRejected } = report(words);
    expect(slotPauseMs).toBeGreaterThan(leastMs);
    // Only the slots of the killed process pause, and clients of the other processes see a delay but no
    // errors.
    expect(pauseMs).toBeLessThan(slotPauseMs);
    expect(processRejected.filter((_, i) => i !== process)).toEqual([0, 0]);
  });

  test('the leader of a shard killed, a member away: a pause, no rejection', () => {
    expect([report('leader of s0').rejected, report('a member of s1 away').rejected]).toEqual([{}, {}]);
  });

  test('a rolling restart causes only `draining` and 1012, and no unknown outcome', () => {
    const { rejected, unknown, cut } = report('rolling restart');
    expect(Object.keys(rejected).filter((code) => code !== 'draining')).toEqual([]);
    expect([unknown, cut]).toEqual([0, 0]);
  });
});

describe('the measurements', () => {
  test('pauses are found at the beginning, in the middle and at the end, by group and process', () => {
    const log = new ResponseLog();
    for (const [at, group, process] of [
      [5, 0, 0],
      [10, 0, 0],
      [12, 1, 1],
      [40, 0, 1],
      [95, 1, 0],
      [120, 0, 0],
    ]) {
      log.add(at, group, process);
    }
    expect(log.pauses(8, 100, 3, 2)).toEqual({
      responses: 4,
      allMs: 55,
      byGroupMs: [60, 83, 92],
      byProcessMs: [85, 60],
    });
    expect(log.pauses(50, 60, 1, 1)).toMatchObject({ responses: 0, allMs: 10 });
  });
});
