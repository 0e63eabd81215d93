/**
 * Everything that a shard can hold, written through the public surface by one
 * version and looked for by another. Names and tokens are fixed, so that the
 * two need not meet.
 */
import { expect } from 'vitest';
import { pause } from '../../../servers/holdfast.ts';
import type { HttpResponse, HttpClient } from '../../http.ts';

export const PREFIX = 'stored/';
const DAY_MS = 86_400_000;
const DELAY_MS = 300_000;
/** In which a process that has begun serves every slot, on a machine that has other things to do. */
const SERVED_MS = 60_000;
const SESSION = 'session-0123456789-abcdefgh';
const KEYED = { 'idempotency-key': '"attempt-1"' };

/** One that is a UUID and takes 16 bytes, and others that are text. */
const UUID = '0a1b2c3d-0000-4000-8000-0123456789ab';
const token = (of: string): string => `token-of-${of}-0123456789-abcdefgh`;

async function expectStatus(response: Promise<{ status: number; body: unknown }>, status: number) {
  const { status: found, body } = await response;
  expect(found, JSON.stringify(body)).toBe(status);
  return body as any;
}

/** What is in a checkpoint by the time that `writeLater` is called. */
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
  // For a day, since only a claim that runs out or is ended by force leaves a delay.
  await take('delayed', { lockDelayMs: DELAY_MS });
  await expectStatus(
    http.call('DELETE', `/v1/locks/${encodeURIComponent(`${PREFIX}delayed`)}?force=true&reason=fixture`),
    200,
  );
}

/** What is in the journal behind it. The two waiters are left waiting: their requests fail with the server's end. */
export async function writeLater(http: HttpClient): Promise<void> {
  const take = (name: string, more: object = {}) =>
    expectStatus(http.acquire(PREFIX + name, { lockToken: token(name), ttlMs: DAY_MS, ...more }), 201);
  await expectStatus(http.renew(`${PREFIX}text`, token('text'), { metadata: { renewed: true } }), 200);
  await take('waited-for');
  for (const [i, name] of ['waiter-1', 'waiter-2'].entries()) {
    void wait(http, name).catch(() => undefined);
    while ((await http.get(`${PREFIX}waited-for`)).body.queueLength <= i) await pause(10);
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

/** Joins the queue, or comes back to the place in it. */
function wait(http: HttpClient, name: string): Promise<HttpResponse> {
  const body = { lockToken: token(name), ttlMs: DAY_MS, owner: name, waitMs: 300_000 };
  return http.call('POST', `/v1/locks/${encodeURIComponent(`${PREFIX}waited-for`)}`, {
    body,
    timeoutMs: 60_000,
  });
}

/** All locks as anybody sees them, without what changes with time. Waits until every slot is served. */
export async function listed(http: HttpClient): Promise<unknown[]> {
  const list = () => http.call('GET', `/v1/locks?prefix=${PREFIX}&limit=1000`);
  let response = await list();
  for (const until = Date.now() + SERVED_MS; response.status === 503 && Date.now() < until;) {
    await pause(50);
    response = await list();
  }
  const { locks } = await expectStatus(Promise.resolve(response), 200);
  for (const lock of locks) {
    delete lock.ageMs;
    for (const holder of lock.holders) delete holder.expiresInMs;
    lock.holders.sort((a: any, b: any) => a.fencingToken - b.fencingToken);
  }
  return locks.sort((a: any, b: any) => (a.name < b.name ? -1 : 1));
}

/**
 * The waiters come back, in the wrong order. To be called first: their places
 * are kept for some seconds only.
 */
export function comeBack(http: HttpClient): { first: Promise<HttpResponse>; second: Promise<HttpResponse> } {
  const second = wait(http, 'waiter-2');
  const first = wait(http, 'waiter-1');
  // What else fails first is what the test should tell.
  for (const response of [first, second]) response.catch(() => undefined);
  return { first, second };
}

/** They are served in the order in which they first came. */
export async function expectQueue(
  http: HttpClient,
  { first, second }: ReturnType<typeof comeBack>,
): Promise<void> {
  await expectStatus(http.release(`${PREFIX}waited-for`, token('waited-for')), 204);
  expect(await expectStatus(first, 201)).toMatchObject({ lockToken: token('waiter-1') });
  await expectStatus(http.release(`${PREFIX}waited-for`, token('waiter-1')), 204);
  expect(await expectStatus(second, 201)).toMatchObject({ lockToken: token('waiter-2') });
}

/** Claims are their holders', and ended tokens stay ended. */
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
  await expectStatus(http.call('PUT', `/v1/sessions/${SESSION}`, { body: {} }), 200);
  await expectStatus(http.renew(`${PREFIX}in-session-1`, token('in-session-1')), 409);

  const late = { lockToken: token('released') };
  await expectStatus(http.acquire(`${PREFIX}released`, late), 410);
  const keyed = `/v1/locks/${encodeURIComponent(`${PREFIX}keyed`)}`;
  await expectStatus(http.call('POST', keyed, { body: {}, headers: KEYED }), 410);

  const delayed = await expectStatus(http.acquire(`${PREFIX}delayed`), 409);
  expect(delayed.retryAfterMs).toBeGreaterThan(DELAY_MS / 2);
}

/** The next holder's fencing token is higher than that of any before it, and a session still ends all that hangs on it. */
export async function expectGoesOn(http: HttpClient): Promise<void> {
  const before = (await http.get(`${PREFIX}held`)).body.holders[0].fencingToken;
  await expectStatus(http.release(`${PREFIX}held`, UUID), 204);
  const next = await expectStatus(http.acquire(`${PREFIX}held`), 201);
  expect(next.fencingToken).toBeGreaterThan(before);
  await expectStatus(http.call('DELETE', `/v1/sessions/${SESSION}`), 204);
  for (const name of ['in-session-1', 'in-session-2'])
    expect((await http.get(PREFIX + name)).body).toMatchObject({ held: false });
}
