/**
 * Every kind of state that a shard can hold, written through the public API by one version and checked by
 * another. Names and tokens are fixed, so the two versions need not run together.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { expect } from 'vitest';
import type { HttpResponse, HttpClient } from '../../http.ts';
import { until } from '../../../../harness/patience.ts';

export const PREFIX = 'stored/';
const DAY_MS = 86_400_000;
const DELAY_MS = 300_000;
/** The time that a started process needs to serve every slot on a busy machine. */
const SERVED_MS = 60_000;
const SESSION = 'session-0123456789-abcdefgh';
const KEYED = { 'idempotency-key': '"attempt-1"' };

/** A UUID token is stored as 16 bytes. The other tokens are stored as strings. */
const UUID = '0a1b2c3d-0000-4000-8000-0123456789ab';
export const token = (of: string): string => `token-of-${of}-0123456789-abcdefgh`;

export async function expectStatus(response: Promise<{ status: number; body: unknown }>, status: number) {
  const { status: found, body } = await response;
  expect(found, JSON.stringify(body)).toBe(status);
  return body as any;
}

/** Writes the state that is in a checkpoint by the time `writeLater` is called. */
export async function writeFirst(http: HttpClient): Promise<void> {
  const take = (name: string, more: object) =>
    expectStatus(http.acquire(PREFIX + name, { lockToken: token(name), ttlMs: DAY_MS, ...more }), 201);
  await take('held', { lockToken: UUID, owner: 'Jörg 🔒', metadata: { job: 7, tags: ['a', 'ü'] } });
  await take('text', {});
  for (const reader of ['reader-1', 'reader-2'])
    await take('shared', { mode: 'shared', lockToken: token(reader), owner: reader });
  for (const worker of ['worker-1', 'worker-2'])
    await take('pool', { mode: 'semaphore', limit: 3, lockToken: token(worker), owner: worker });
  await expectStatus(
    http.call('POST', '/v1/sessions', { body: { sessionId: SESSION, ttlMs: DAY_MS, owner: 'worker-7' } }),
    201,
  );
  for (const name of ['in-session-1', 'in-session-2'])
    await expectStatus(http.acquire(PREFIX + name, { sessionId: SESSION, lockToken: token(name) }), 201);
  // Release it by force, because only an expiry or a forced release starts a lock delay.
  await take('delayed', { lockDelayMs: DELAY_MS });
  await expectStatus(
    http.call('DELETE', `/v1/locks/${encodeURIComponent(`${PREFIX}delayed`)}?force=true&reason=fixture`),
    200,
  );
}

/** Writes a claim with several permits, and a downgraded one. */
export async function writeWeighted(http: HttpClient): Promise<void> {
  const weighted = { mode: 'semaphore', limit: 5, permits: 3, lockToken: token('weighted'), ttlMs: DAY_MS };
  await expectStatus(http.acquire(`${PREFIX}weighted`, weighted), 201);
  const name = `${PREFIX}downgraded`;
  await expectStatus(http.acquire(name, { lockToken: token('downgraded'), ttlMs: DAY_MS }), 201);
  await expectStatus(http.downgrade(name, token('downgraded')), 200);
}

/** One wide session is written before the last checkpoints, and one after them. */
export const WIDE_SESSIONS = ['wide-session-in-a-checkpoint', 'wide-session-in-the-journal'];
const locksOf = (sessionId: string): string[] => Array.from({ length: 40 }, (_, i) => `${sessionId}/${i}`);

export async function writeWideSession(http: HttpClient, sessionId: string): Promise<void> {
  await expectStatus(http.call('POST', '/v1/sessions', { body: { sessionId, ttlMs: DAY_MS } }), 201);
  for (const name of locksOf(sessionId)) await expectStatus(http.acquire(name, { sessionId }), 201);
}

/** Checks that the session has all its locks, takes another, and releases them when it ends. */
export async function expectWideSession(http: HttpClient, sessionId: string): Promise<void> {
  const names = [`${sessionId}/new`, ...locksOf(sessionId)];
  const held = () => Promise.all(names.map(async (name) => (await http.get(name)).body.held));
  await expectStatus(http.acquire(names[0], { sessionId }), 201);
  await expectStatus(http.session('PUT', sessionId), 200);
  expect(await held()).toEqual(names.map(() => true));
  await expectStatus(http.session('DELETE', sessionId), 204);
  expect(await held()).toEqual(names.map(() => false));
}

/** Renews other locks until each shard has written every group checkpoint. A successor then starts from those. */
export async function fillJournal(http: HttpClient): Promise<void> {
  const locks = Array.from({ length: 32 }, (_, i) => ({ name: `filler/${i}`, lockToken: token('filler') }));
  await expectStatus(http.batch(locks.map((lock) => ({ op: 'acquire', ...lock, ttlMs: DAY_MS }))), 200);
  // The first group is due after 512 KiB, and each of the 64 after at least 8 KiB and 32 ms more.
  for (let round = 0; round < 130; round++) {
    const metadata = { round, filler: 'x'.repeat(900) };
    await expectStatus(http.batch(locks.map((lock) => ({ op: 'renew', ...lock, metadata }))), 200);
    await sleep(35);
  }
}

/**
 * Writes the state that is only in the journal. The two waiters stay queued, and their requests fail when the
 * server is killed.
 */
export async function writeLater(http: HttpClient): Promise<void> {
  const take = (name: string, more: object = {}) =>
    expectStatus(http.acquire(PREFIX + name, { lockToken: token(name), ttlMs: DAY_MS, ...more }), 201);
  await expectStatus(http.renew(`${PREFIX}text`, token('text'), { metadata: { renewed: true } }), 200);
  await take('waited-for');
  for (const [i, name] of ['waiter-1', 'waiter-2'].entries()) {
    void wait(http, name).catch(() => undefined);
    await until(async () => (await http.get(`${PREFIX}waited-for`)).body.queueLength > i);
  }
  await take('released');
  await expectStatus(http.release(`${PREFIX}released`, token('released')), 204);
  const keyed = http.call('POST', `/v1/locks/${encodeURIComponent(`${PREFIX}keyed`)}`, {
    body: {},
    headers: KEYED,
  });
  const { lockToken } = await expectStatus(keyed, 201);
  await expectStatus(http.release(`${PREFIX}keyed`, lockToken), 204);
}

/** Joins the queue, or resumes the existing position in it. The second waiter is a standby. */
function wait(http: HttpClient, name: string): Promise<HttpResponse> {
  const body = { lockToken: token(name), ttlMs: DAY_MS, owner: name, waitMs: 300_000 };
  return http.call('POST', `/v1/locks/${encodeURIComponent(`${PREFIX}waited-for`)}`, {
    body,
    headers: name === 'waiter-2' ? { 'holdfast-standby': 'true' } : {},
    timeoutMs: body.waitMs,
  });
}

/** Lists all locks without the fields that change over time. Waits until every slot is served. */
export async function listed(http: HttpClient): Promise<unknown[]> {
  const list = () => http.call('GET', `/v1/locks?prefix=${PREFIX}&limit=1000`);
  const served = until(() => list().then((response) => response.status !== 503 && response), {
    timeout: SERVED_MS,
    failFast: true,
  });
  const { locks } = await expectStatus(served, 200);
  for (const lock of locks) {
    for (const field of ['ageMs', 'heldMs', 'heldAtLeast']) delete lock[field];
    for (const holder of lock.holders) delete holder.expiresInMs;
    lock.holders.sort((a: any, b: any) => a.fencingToken - b.fencingToken);
  }
  return locks.sort((a: any, b: any) => (a.name < b.name ? -1 : 1));
}

/**
 * Reconnects the waiters in reverse order. Call it first, because their positions are kept for only a few
 * seconds.
 */
export function comeBack(http: HttpClient): { first: Promise<HttpResponse>; second: Promise<HttpResponse> } {
  const second = wait(http, 'waiter-2');
  const first = wait(http, 'waiter-1');
  // Avoid an unhandled rejection that would hide the test's first real failure.
  for (const response of [first, second]) response.catch(() => undefined);
  return { first, second };
}

/** Checks that the waiters are granted the lock in their original order. */
export async function expectQueue(
  http: HttpClient,
  { first, second }: ReturnType<typeof comeBack>,
): Promise<void> {
  await expectStatus(http.release(`${PREFIX}waited-for`, token('waited-for')), 204);
  expect(await expectStatus(first, 201)).toMatchObject({ lockToken: token('waiter-1') });
  await expectStatus(http.release(`${PREFIX}waited-for`, token('waiter-1')), 204);
  expect(await expectStatus(second, 201)).toMatchObject({ lockToken: token('waiter-2') });
}

/** Checks that the holders can still use their claims, and that ended tokens stay ended. */
export async function expectClaims(http: HttpClient): Promise<void> {
  const renewed = await expectStatus(http.renew(`${PREFIX}held`, UUID), 200);
  expect(renewed.expiresInMs).toBeGreaterThan(DAY_MS - 60_000);
  for (const [name, holder] of [
    ['text', 'text'],
    ['shared', 'reader-1'],
    ['shared', 'reader-2'],
    ['pool', 'worker-1'],
    ['pool', 'worker-2'],
  ])
    await expectStatus(http.renew(PREFIX + name, token(holder)), 200);
  await expectStatus(http.session('PUT', SESSION), 200);
  await expectStatus(http.renew(`${PREFIX}in-session-1`, token('in-session-1')), 409);

  const late = { lockToken: token('released') };
  await expectStatus(http.acquire(`${PREFIX}released`, late), 410);
  const keyed = `/v1/locks/${encodeURIComponent(`${PREFIX}keyed`)}`;
  await expectStatus(http.call('POST', keyed, { body: {}, headers: KEYED }), 410);

  const delayed = await expectStatus(http.acquire(`${PREFIX}delayed`), 409);
  expect(delayed.retryAfterMs).toBeGreaterThan(DELAY_MS / 2);
}

/** Checks that fencing tokens keep rising, and that ending a session still releases all its locks. */
export async function expectGoesOn(http: HttpClient): Promise<void> {
  const before = (await http.get(`${PREFIX}held`)).body.holders[0].fencingToken;
  await expectStatus(http.release(`${PREFIX}held`, UUID), 204);
  const next = await expectStatus(http.acquire(`${PREFIX}held`), 201);
  expect(next.fencingToken).toBeGreaterThan(before);
  await expectStatus(http.session('DELETE', SESSION), 204);
  for (const name of ['in-session-1', 'in-session-2'])
    expect((await http.get(PREFIX + name)).body).toMatchObject({ held: false });
}
