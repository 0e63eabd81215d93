import { expect, test } from 'vitest';
import {
  EXPIRY_SAMPLES_MAX,
  TIMEOUT_SERIES_MAX,
  type TimeoutCounts,
} from '../../../src/platform/metrics/timeout-tally.ts';
import { LOGGED_PRINCIPALS_MAX, TimeoutMetrics } from '../../../src/platform/metrics/timeouts.ts';
import { SteppedClock } from '../../api/rig/stepped-clock.ts';

function rig() {
  const time = { now: 0 };
  const clock = Object.assign(new SteppedClock(), { now: () => time.now });
  const lines: Record<string, unknown>[] = [];
  const metrics = new TimeoutMetrics(clock, { info: (fields) => void lines.push({ ...fields }) });
  const series = async (known = [{ namespace: 'default', principal: 'idle' }]) =>
    (await metrics.metricsText(() => true, known)).match(/^holdfast_expired_total.*/gm)!;
  return { time, lines, metrics, series };
}

function expiry(principal: string): TimeoutCounts {
  const samples = [{ name: 'order/1', owner: 'web-1', inSession: false }];
  return { namespace: 'default', principal, expired: 1, waitTimeouts: 0, samples };
}

test('a known principal has a series before its first expiry', async () => {
  const { metrics, series } = rig();
  metrics.receive([expiry('say "hi"'), expiry('say "hi"')]);
  expect(await series()).toEqual([
    'holdfast_expired_total{lock_namespace="default",principal="say \\"hi\\""} 2',
    'holdfast_expired_total{lock_namespace="default",principal="idle"} 0',
  ]);
});

test('principals beyond the bound share one series, and no count is lost', async () => {
  const { metrics, series, lines } = rig();
  for (let i = 0; i < TIMEOUT_SERIES_MAX + 500; i++) metrics.receive([expiry(`user${i}`)]);
  metrics.receive([expiry('user0')]);
  const all = await series();
  expect(all).toHaveLength(TIMEOUT_SERIES_MAX + 1);
  expect(all[0]).toMatch(/"user0"\} 2$/);
  expect(all.at(-1)).toBe('holdfast_expired_total{lock_namespace="",principal=""} 500');
  expect(new Set(lines.map(({ principal }) => principal)).size).toBe(LOGGED_PRINCIPALS_MAX);
});

test('a principal whose locks keep expiring leaves room in the log, and is logged again a minute later', () => {
  const { metrics, time, lines } = rig();
  for (let i = 0; i < 1_000; i++) metrics.receive([expiry('cron')]);
  metrics.receive([expiry('web')]);
  time.now += 60_000;
  metrics.receive([expiry('cron')]);
  const sampled = Array<string>(EXPIRY_SAMPLES_MAX).fill('cron');
  expect(lines.map(({ principal }) => principal)).toEqual([...sampled, 'web', 'cron']);
});
