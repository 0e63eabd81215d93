import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { CopyingChain } from '../../../harness/copying-chain.ts';
import { auditNeeds, publishedPerSecond } from '../../../src/cli/capacity/audit.ts';
import { type Bill, billFor, type Load } from '../../../src/cli/capacity/bill.ts';
import { AUDIT_RATES, COSTS, EVENT_BYTES } from '../../../src/cli/capacity/measured.ts';
import { readPrices } from '../../../src/cli/capacity/prices.ts';
import { Entries, WALL } from '../../audit/entries.ts';
import { holdfast } from '../command.ts';
import { temporaryFolder } from '../../../harness/servers/holdfast.ts';
import { FITTED } from '../../../src/cli/capacity/fitted.ts';
import { planFor, reachableLimits } from '../../../src/cli/capacity/plan.ts';

const PRICES = 'deploy/prices.yaml';
const LOAD = { opsPerSecond: 66_667, opsPerFrame: 1, locks: 10_000_000, regions: 3 };
const FULL = { hasCache: true, hasAudit: true };

function billAt(opsPerSecond: number, more: Partial<Load> = {}, prices = readPrices(PRICES)) {
  return billFor({ opsPerSecond, opsPerFrame: 1, locks: 100_000, regions: 1, ...more }, prices);
}

function countsOf({ lines }: Bill) {
  return Object.fromEntries(
    lines.flatMap(({ what, count, unit }) => (unit === 'GiB' ? [] : [[what, count]])),
  );
}

let folder: Awaited<ReturnType<typeof temporaryFolder>>;
beforeAll(async () => void (folder = await temporaryFolder()));
afterAll(() => folder.remove());

describe('the measurements', () => {
  it('have the size of a real audit event', () => {
    const entries = new Entries();
    entries.rig.slot.awaitFloor(() => WALL * 1_000);
    const chain = new CopyingChain(
      { cluster: '6e1f0c7e-7a0e-4c29-9f3d-0c5b5a1e8a11', secret: '00ff' },
      new Map(),
    );
    const name = 'load/0000000000012345';
    const events = Array.from({ length: 20 }, (_, i) => `uuid:${i}`).flatMap((token) =>
      [entries.run({ kind: 'acquire', name, token }), entries.run({ kind: 'release', name, token })].flatMap(
        (entry) => chain.add('s0', entry),
      ),
    );
    const mean = events.reduce((sum, { from, to }) => sum + to - from, 0) / events.length;
    expect(Math.abs(mean / EVENT_BYTES - 1)).toBeLessThan(0.05);
  });
});

describe('the bill', () => {
  it.each([1, 100, 40_000])('has three machines per region for %i ops/s', (rate) => {
    expect(countsOf(billAt(rate))).toEqual({ 'Holdfast and etcd': 3 });
    expect(countsOf(billAt(rate, { regions: 2 }))).toEqual({ 'Holdfast and etcd': 6 });
  });

  it('takes larger machines before it takes more, at the limits that it names', () => {
    const small = billAt(100);
    expect(small.plan.limit.what).toBe("the machines' cores");
    expect(billAt(0.99 * small.plan.limit.atOpsPerSecond).monthly).toBe(small.monthly);
    const larger = billAt(1.01 * small.plan.limit.atOpsPerSecond);
    expect([larger.machines, larger.monthly > small.monthly]).toEqual([3, true]);
    const { atOpsPerSecond } = larger.plan.limit;
    expect([0.99, 1.01].map((share) => billAt(share * atOpsPerSecond).machines)).toEqual([3, 4]);
  });

  it('gives etcd its own machines if none is large enough for both', () => {
    const prices = readPrices(PRICES);
    const small = { ...prices, machines: prices.machines.slice(0, 1) };
    expect(countsOf(billAt(60_000, {}, small))).toEqual({ Holdfast: 3, 'etcd members': 3 });
  });

  it.each([100_000, 1_000_000])('charges less for %i ops/s the more of them share a frame', (rate) => {
    const cores = [1, 2, 8, 64].map((opsPerFrame) => billAt(rate, { opsPerFrame }).plan.holdfastCores);
    expect(cores).toEqual(cores.toSorted((a, b) => b - a));
    expect(cores[0]).toBeGreaterThan(1.5 * cores[3]);
  });

  it('has enough gateways while one of them is down', () => {
    const plans = [150, 200, 250, 300, 400].map((rate) => billAt(1_000 * rate).plan);
    const withGateways = plans.filter(({ gateways }) => gateways > 0);
    expect(withGateways).not.toEqual([]);
    for (const { gateways, prediction } of withGateways)
      expect(prediction.gatewayCores / (gateways - 1)).toBeLessThan(0.9);
  });

  it('gives no cluster more ops than its audit threads can publish while one is down', () => {
    const { plan } = billFor({ ...LOAD, opsPerSecond: 10_000_000 }, readPrices(PRICES), FULL);
    expect(plan.clusterOpsPerSecond).toBeLessThan(
      publishedPerSecond(AUDIT_RATES, plan.processes - 1, plan.shards),
    );
  });

  it('counts the processes, partitions and sinks of the audit trail', () => {
    const rates = { readUs: 0.5, publishUs: 3, sinkEventsPerSecond: 100_000, postgresUs: 10 };
    expect(auditNeeds(rates, 66_667)).toEqual({ processes: 1, partitions: 6, sinks: 1, postgresCores: 1 });
    expect(auditNeeds(rates, 600_000)).toEqual({ processes: 3, partitions: 8, sinks: 8, postgresCores: 8 });
    expect(publishedPerSecond(rates, 100, 100)).toBeCloseTo(100 * publishedPerSecond(rates, 1, 1));
  });

  it.each([100_000, 100_000_000])('has one cluster for 600,000 ops/s and %i locks', (locks) => {
    const { plan } = billAt(600_000, { locks });
    expect(plan.clusters).toBe(1);
    expect(plan.shards).toBeGreaterThanOrEqual(locks / 10_000_000);
  });

  it("counts the standby's memory and CPU time", () => {
    const [on, off] = [true, false].map((hasStandby) =>
      billFor({ ...LOAD, locks: 3e8 }, readPrices(PRICES), { hasStandby }),
    );
    const [gibOn, gibOff] = [on, off].map(({ lines }) => Number(/([\d.]+) GiB/.exec(lines[0].why)![1]));
    expect(gibOn).toBeGreaterThan(1.5 * gibOff);
    expect(on.plan.holdfastCores).toBeGreaterThan(off.plan.holdfastCores);
  });

  it.each([true, false])(
    'charges for TLS and quotas, and for an audit trail if there is one: %s',
    (hasAudit) => {
      const { clusterOpsPerSecond, processes, prediction } = billFor(LOAD, readPrices(PRICES), {
        hasAudit,
      }).plan;
      const opUs = COSTS.other.op + FITTED.securedCosts.other + (hasAudit ? FITTED.auditCosts.other : 0);
      expect(1e6 * prediction.cores.other).toBeCloseTo(
        opUs * clusterOpsPerSecond + COSTS.other.second * processes,
      );
    },
  );

  it('has a plan even if the costs come from a slow machine', () => {
    const slow = { ...COSTS, roundTrip: { ...COSTS.roundTrip, baseMs: 20 } };
    expect(() => planFor(slow, 10_000)).toThrow('no cluster stays within the limits');
    expect(planFor(slow, 10_000, reachableLimits(slow)).clusters).toBe(1);
  });

  it('is the sum of its lines, each a count times a price, and grows with the load', () => {
    const prices = readPrices(PRICES);
    const bill = billFor(LOAD, prices, FULL);
    for (const { count, eachMonthly, monthly } of bill.lines)
      expect(monthly).toBeCloseTo(count * eachMonthly);
    expect(bill.monthly).toBeCloseTo(bill.lines.reduce((sum, { monthly }) => sum + monthly, 0));
    expect(countsOf(bill)).toEqual({ 'Holdfast and etcd': 9, Redis: 3, 'Kafka brokers': 9 });
    expect(billFor({ ...LOAD, opsPerSecond: 10_000_000 }, prices, FULL).monthly).toBeGreaterThan(
      20 * bill.monthly,
    );
    expect(billFor({ ...LOAD, locks: 1e9 }, prices, FULL).monthly).toBeGreaterThan(bill.monthly);
    const dearer = {
      ...prices,
      machines: prices.machines.map((one) => ({ ...one, hourly: 2 * one.hourly })),
    };
    expect(billFor(LOAD, dearer, FULL).monthly).toBeGreaterThan(1.1 * bill.monthly);
    const small = { ...prices, machines: [{ ...prices.machines[0], memoryGib: 1 }] };
    expect(() => billFor({ ...LOAD, locks: 1e9 }, small)).toThrow(
      /no machine in the price list has \d processors and .* GiB/,
    );
  });
});

describe('a price list', () => {
  const yaml = readFileSync(PRICES, 'utf8');
  const json = JSON.stringify(readPrices(PRICES), undefined, 2);
  const read = (text: string | Buffer) => {
    const path = join(folder.path, 'prices');
    writeFileSync(path, text);
    return readPrices(path);
  };

  it.each([
    ['Windows', `\ufeff${yaml.replaceAll('\n', '\r\n')}`],
    ['Windows Unicode', Buffer.from(`\ufeff${yaml}`, 'utf16le')],
    ['JSON', json],
    [
      'JSON with comments',
      `// ours, see http://prices\n${json.replace('{', '{ /* a */').replace(',', ', // date')}`,
    ],
    ['JSON with quoted numbers', json.replaceAll(/: ([\d.]+)/g, ': "$1"')],
  ])('is read as people save it: %s', (_, text) => expect(read(text)).toEqual(readPrices(PRICES)));

  it.each([
    [yaml.replace('hourly: 0.0816', 'hourly: 0,0816'), /has 0,0816 in line 7; allowed: numbers with a point/],
    [json.replace('"diskGibMonthly": 0.08', '"diskGibMonthly": "0,08"'), /has 0,08 in line \d+; allowed/],
    [yaml.replace('date: 2026-06-17', 'date: 17.6.2026'), /date is .*; allowed: a date such as/],
    [yaml.replace('currency', 'curency'), /currency|curency is not a setting/],
    ['', /allowed: settings date, currency/],
  ])('is rejected with the cause', (text, cause) => expect(() => read(text)).toThrow(cause));
});

describe('holdfast capacity', () => {
  it('prints a table or JSON', async () => {
    const args = ['capacity', '--ops', '66667', '--locks', '10M', '--regions', '3', '--cache', '--audit'];
    const { stdout } = await holdfast(args, folder.path);
    expect(stdout).toMatch(/^total +[\d,]+$/m);
    expect(stdout).toMatch(/needs at least 1 of its processes, 6 partitions, 1 sink /);
    const { monthly } = billFor(LOAD, readPrices(PRICES), FULL);
    const response = JSON.parse((await holdfast([...args, '--json'], folder.path)).stdout) as object;
    expect(response).toMatchObject({ load: LOAD, monthly, currency: 'USD', machines: 21 });
    expect(response).not.toHaveProperty('published');
  });

  it('adds nothing that was not asked for, and prints what it assumes', async () => {
    const { stdout } = await holdfast(['capacity', '--ops', '40k'], folder.path);
    expect(stdout).toMatch(/need 3 machines.*Assumptions:\n- Clients send 1 op per frame/s);
    expect(stdout).not.toMatch(/Redis|Kafka|Reference/);
    const batched = await holdfast(['capacity', '--ops', '40k', '--ops-per-frame', '64'], folder.path);
    expect(batched.stdout).toContain('64 ops per frame');
  });

  it('names the first limit of ten million ops/s, and what is extrapolated', async () => {
    const { stdout } = await holdfast(['capacity', '--ops', '10M'], folder.path);
    expect(stdout).toMatch(/^First limit: .+, at about [\d,]+ ops\/s.*\nExtrapolated: /m);
  });

  it.each([
    [['--ops', '66,667'], /allowed: a number 1–1,000,000,000, written as/],
    [['--ops', '0'], /allowed: a number/],
    [[], /required option '--ops/],
    [['--ops', '1', '--ops-per-frame', '0'], /allowed: an integer 1–1000/],
    [['--ops', '1', '--regions', '0'], /allowed: an integer 1–50/],
    [['--ops', '1', '--prices', 'none.yaml'], /the price list cannot be read/],
  ])('rejects %j', async (args, cause) => {
    const { code, stderr } = await holdfast(['capacity', ...args], folder.path);
    expect(code).toBeGreaterThan(0);
    expect(stderr).toMatch(cause);
  });
});
