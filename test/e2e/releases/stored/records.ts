/** What releases store since 0.12.0 beside their locks: the records of firings, the losses of sessions, and times. */
import { expect } from 'vitest';
import { until } from '../../../../harness/patience.ts';
import { type HttpClient, jobPath, lockPath } from '../../http.ts';
import { expectStatus, PREFIX, token } from './locks.ts';

/** Each kind of record is written once before the last checkpoints, and once after them. */
export const PARTS = ['in-a-checkpoint', 'in-the-journal'] as const;
type Part = (typeof PARTS)[number];

const DAY_MS = 86_400_000;
const YEAR_MS = 365 * DAY_MS;

/** What the release said about the records of one part. */
export interface Records {
  readonly writtenAt: number;
  readonly firings: readonly { readonly key: string; readonly outcome: string }[];
  readonly forced: number;
  /** Since 0.13.0: a firing that was skipped after an attempt, and the owner of an adopted lock. */
  readonly skipped?: readonly object[];
  readonly adopter?: string;
}

const sessionOf = (fate: string, part: Part): string => `session-${fate}-${part}`;
const fire = (http: HttpClient, part: Part, firing: string) =>
  http.acquire(`job-${part}`, { firing, lockToken: token(firing), ttlMs: DAY_MS, owner: 'cron' });
const end = (http: HttpClient, part: Part, firing: string, query: string) =>
  http.call('DELETE', lockPath(`job-${part}`) + query, { headers: { 'holdfast-lock-token': token(firing) } });
const entryOf = async (http: HttpClient, name: string) =>
  (await expectStatus(http.call('GET', `/v1/locks?prefix=${name}`), 200)).locks[0];
const firingsOf = async (http: HttpClient, part: Part) =>
  (await expectStatus(http.call('GET', jobPath(`job-${part}`)), 200)).firings;

export async function writeRecords(http: HttpClient, part: Part): Promise<Records> {
  for (const outcome of ['succeeded', 'failed', 'lost']) {
    await expectStatus(fire(http, part, outcome), 201);
    await expectStatus(end(http, part, outcome, outcome === 'lost' ? '' : `?outcome=${outcome}`), 204);
  }
  await expectStatus(http.call('POST', `${jobPath(`job-${part}`)}/skip`, { body: { key: 'skipped' } }), 204);
  await expectStatus(fire(http, part, 'running'), 201);

  const lockIn = async (sessionId: string, ttlMs: number) => {
    await expectStatus(http.call('POST', '/v1/sessions', { body: { sessionId, ttlMs } }), 201);
    return expectStatus(http.acquire(sessionId, { sessionId }), 201);
  };
  const { name, fencingToken: forced } = await lockIn(sessionOf('forced', part), DAY_MS);
  await expectStatus(http.call('DELETE', `${lockPath(name)}?force=true&reason=fixture`), 200);
  await lockIn(sessionOf('expired', part), 2_000);
  await until(async () => !(await http.get(sessionOf('expired', part))).body.held);
  const firings = await firingsOf(http, part);
  const [skipped, adopter] = [await skipAttempt(http, part), await adoptLock(http, part)];
  return { writtenAt: Date.now(), firings, forced, skipped, adopter };
}

const skippedOf = async (http: HttpClient, part: Part) =>
  (await expectStatus(http.call('GET', jobPath(`skipped-${part}`)), 200)).firings;
const ownerOf = async (http: HttpClient, part: Part): Promise<string> =>
  (await http.get(`adopted-${part}`)).body.holders[0].owner;

async function skipAttempt(http: HttpClient, part: Part): Promise<object[]> {
  const job = `skipped-${part}`;
  const { lockToken } = await expectStatus(http.acquire(job, { firing: 'tried', owner: 'cron' }), 201);
  await expectStatus(http.release(job, lockToken), 204);
  await expectStatus(http.call('POST', `${jobPath(job)}/skip`, { body: { key: 'tried' } }), 204);
  return skippedOf(http, part);
}

async function adoptLock(http: HttpClient, part: Part): Promise<string> {
  const name = `adopted-${part}`;
  const { lockToken } = await expectStatus(
    http.acquire(name, { ttlMs: DAY_MS, owner: 'orders@web-2:4711' }),
    201,
  );
  const body = { newLockToken: token('adopter'), owner: 'jobs@worker-1:9' };
  const headers = { 'holdfast-lock-token': lockToken };
  await expectStatus(http.call('POST', `${lockPath(name)}/adopt`, { body, headers }), 200);
  return ownerOf(http, part);
}

export async function expectRecords(http: HttpClient, part: Part, stored: Records): Promise<void> {
  expect(stored.firings).toHaveLength(5);
  expect(await firingsOf(http, part)).toMatchObject(stored.firings);
  const ageMs = Math.min(Date.now() - stored.writtenAt, YEAR_MS);
  expect((await entryOf(http, `job-${part}`)).heldMs).toBeGreaterThanOrEqual(ageMs);
  await expectStatus(end(http, part, 'running', '?outcome=succeeded'), 204);
  for (const firing of ['succeeded', 'skipped', 'running']) {
    const again = http.acquire(`job-${part}`, { firing });
    expect(await expectStatus(again, 409)).toMatchObject({ code: 'already_succeeded' });
  }
  await expectStatus(http.acquire(`job-${part}`, { firing: 'failed' }), 201);

  const renewed = await expectStatus(http.session('PUT', sessionOf('forced', part)), 200);
  expect(renewed.forced).toEqual([stored.forced]);
  await expectStatus(http.session('PUT', sessionOf('expired', part)), 410);

  if (stored.skipped === undefined) return;
  expect(stored).toMatchObject({ skipped: [{ skipped: true, attempts: 1 }], adopter: 'jobs@worker-1:9' });
  expect(await skippedOf(http, part)).toMatchObject(stored.skipped);
  expect(await ownerOf(http, part)).toBe(stored.adopter);
  await expectStatus(http.renew(`adopted-${part}`, token('adopter')), 200);
}

/** For the data of releases that stored no times. */
export async function expectUnknownAge(http: HttpClient): Promise<void> {
  expect(await entryOf(http, `${PREFIX}text`)).toMatchObject({ heldAtLeast: true });
}
