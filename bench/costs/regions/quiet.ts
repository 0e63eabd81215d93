/**
 * Short scenarios with few or no faults, mostly latencies. Their targets are in docs/operating/regions.md.
 */
import { LockHeldError } from '../../../src/client/index.ts';
import { pause } from '../../../harness/servers/holdfast.ts';
import { acquireTimes, Steady } from './measure.ts';
import { REGIONS, type Region } from './network.ts';
import { type Figure, fresh, type Scenario } from './scenario.ts';
import { HOME, type RegionalService } from './service.ts';
import { interleave } from '../../runner/interleave.ts';
import { median, quantile } from '../../../loadtest/results/statistics.ts';

const AWAY: readonly Region[] = ['us-west', 'eu-west'];
const SAMPLE_MS = 6_000;
const LATENCY_SAMPLE_MS = 10_000;

async function agree(service: RegionalService): Promise<Figure[]> {
  const clients = REGIONS.map((region) => service.client(region));
  const prefix = fresh('one');
  let wrong = 0;
  for (let i = 0; i < 30; i++) {
    const all = await Promise.allSettled(clients.map((client) => client.acquire(`${prefix}${i}`)));
    const rejected = all.filter(({ status, reason }: { status: string; reason?: unknown }) => {
      return status === 'rejected' && reason instanceof LockHeldError;
    });
    if (rejected.length !== clients.length - 1) wrong++;
  }
  await Promise.all(clients.map((client) => client.close({ releaseLocks: true })));
  return [
    {
      what: 'names requested in three regions that did not get exactly one holder',
      value: wrong,
      unit: '',
      max: 0,
    },
  ];
}

async function regional(service: RegionalService): Promise<Figure[]> {
  const region = 'eu-west';
  const plain = service.client(region, { url: await service.plainUrl(region) });
  const placed = service.client(region, { place: region });
  const sample = async (client: typeof plain): Promise<number> =>
    quantile(await acquireTimes(client, { prefix: fresh('near'), callers: 1, ms: 2_000 }), 0.5);
  const [without, placedMs] = await interleave([plain, placed], 4, sample);
  await service.network.cut(region);
  const steady = new Steady(placed, fresh('alone'));
  await pause(SAMPLE_MS);
  await steady.stop();
  service.network.heal();
  await Promise.all([plain.close(), placed.close()]);
  return [
    {
      what: 'regional acquire at home, P50, compared with a cluster without places',
      value: median(placedMs.map((ms, run) => ms - without[run])),
      unit: 'ms',
      max: 1,
    },
    { what: 'regional errors while the region is cut off', value: steady.errors.length, unit: '', max: 0 },
    {
      what: 'longest regional pause meanwhile',
      value: steady.longestPauseMs(steady.grants[0]),
      unit: 'ms',
      max: 1_000,
    },
  ];
}

async function latency(service: RegionalService): Promise<Figure[]> {
  const figures: Figure[] = [];
  const measure = async (region: Region, callers: number, share: number, max: number): Promise<void> => {
    const client = service.client(region);
    const times = await acquireTimes(client, { prefix: fresh('far'), callers, ms: LATENCY_SAMPLE_MS });
    await client.close();
    const what = `global acquire in ${region}, ${callers} at once, P${100 * share}`;
    figures.push({ what, value: quantile(times, share), unit: 'ms', max });
  };
  const warmUp = async (region: Region): Promise<void> => {
    await using client = service.client(region);
    await acquireTimes(client, { prefix: fresh('warm'), callers: 200, ms: SAMPLE_MS });
  };
  await Promise.all(REGIONS.map(warmUp));
  await measure(HOME, 1, 0.5, 80);
  for (const region of AWAY) await measure(region, 1, 0.5, 160);
  await measure(HOME, 60, 0.95, 250);
  return figures;
}

async function remote(service: RegionalService): Promise<Figure[]> {
  const client = service.client(HOME, { place: 'eu-west' });
  const times = await acquireTimes(client, { prefix: fresh('remote'), callers: 1, ms: SAMPLE_MS });
  await client.close();
  const roundTripMs = await service.network.measure(HOME, 'eu-west');
  const value = quantile(times, 0.5) - roundTripMs;
  return [
    { what: "acquire in another region's place, P50, beyond the round trip", value, unit: 'ms', max: 10 },
  ];
}

async function session(service: RegionalService): Promise<Figure[]> {
  const headers = { authorization: `Bearer ${service.apiKey}`, 'content-type': 'application/json' };
  const call = async (method: string, path: string, body: object, more: object = {}) => {
    const response = await fetch(`${service.url(HOME)}/v1/${path}`, {
      method,
      headers: { ...headers, ...more },
      body: JSON.stringify(body),
    });
    return { status: response.status, body: (await response.json()) as { expiresInMs?: number } };
  };
  const sessionId = `session-${fresh('over-two-places')}`.padEnd(32, '0');
  await call('POST', 'sessions', { sessionId, ttlMs: 60_000 });
  const names = ['two-places', '@eu-west:two-places'];
  for (const name of names) await call('POST', `locks/${encodeURIComponent(name)}`, { sessionId });
  const kept = await call('PUT', 'sessions', {}, { 'holdfast-session-id': sessionId });
  await service.network.cut('eu-west');
  const cut = await call('PUT', 'sessions', {}, { 'holdfast-session-id': sessionId });
  service.network.heal();
  const isRight = cut.status === 503 && cut.body.expiresInMs !== undefined;
  return [
    { what: 'keep-alive over two places: not 200', value: kept.status === 200 ? 0 : 1, unit: '', max: 0 },
    { what: 'one place cut off: not 503 with the earliest expiry', value: isRight ? 0 : 1, unit: '', max: 0 },
  ];
}

async function silentServer(service: RegionalService): Promise<Figure[]> {
  const times: number[] = [];
  const end = service.startTraveller('eu-west', () => times.push(performance.now()));
  while (times.length < 10) await pause(50);
  const from = performance.now();
  service.freeze('eu-west', 'SIGSTOP');
  await pause(6_000);
  service.freeze('eu-west', 'SIGCONT');
  end();
  const next = times.find((at) => at > from + 500) ?? Infinity;
  return [
    {
      what: 'client with three URLs, nearest server frozen: next success',
      value: (next - from) / 1_000,
      unit: 's',
      max: 3,
    },
  ];
}

export const QUIET: readonly Scenario[] = [
  { name: 'agree', about: 'one name, requested in three regions at once', run: agree },
  { name: 'latency', about: 'global acquires', run: latency },
  { name: 'remote', about: "acquires in another region's place", run: remote },
  { name: 'regional', about: 'a single-region place, also while cut off', run: regional },
  { name: 'session', about: 'a session over two places', run: session },
  { name: 'client', about: 'the nearest server of a client stops responding', run: silentServer },
];
