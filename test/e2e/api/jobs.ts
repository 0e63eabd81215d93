import { randomUUID } from 'node:crypto';
import { expect, test } from 'vitest';
import { until } from '../../../harness/patience.ts';
import { JsonSocket } from '../../../harness/sockets.ts';
import { type HttpClient, type HttpResponse, jobPath, lockPath } from '../http.ts';
import type { Suite } from '../stores.ts';

const TIME = expect.stringMatching(/^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}Z$/) as string;

function finish(http: HttpClient, name: string, lockToken: string, outcome: string): Promise<HttpResponse> {
  const headers = { 'holdfast-lock-token': lockToken };
  return http.call('DELETE', `${lockPath(name)}?outcome=${outcome}`, { headers });
}

/** Runs these firings in one batch. */
export async function succeed(
  http: HttpClient,
  firings: readonly (readonly [name: string, key: string])[],
): Promise<void> {
  const ops = firings.flatMap(([name, firing]) => {
    const lockToken = randomUUID();
    return [
      { op: 'acquire', name, lockToken, firing },
      { op: 'release', name, lockToken, outcome: 'succeeded' },
    ];
  });
  const { results } = (await http.batch(ops)).body as { results: { status: number }[] };
  expect(results.map(({ status }) => status)).toEqual(firings.flatMap(() => [201, 204]));
}

async function allPages(http: HttpClient, path: string, member: string): Promise<any[]> {
  const items: unknown[] = [];
  for (let cursor = ''; ;) {
    const { body } = await http.call('GET', path + cursor);
    items.push(...body[member]);
    if (body.nextCursor === undefined) return items;
    cursor = `&cursor=${body.nextCursor}`;
  }
}

export const jobs: Suite = (stage) => {
  test('a firing takes two requests, and its waiters learn of the success', async () => {
    const { http } = stage;
    const [name, firing] = ['jobs/bericht ü', '31. "März" \\ 🌙'];
    const first = (await http.acquire(name, { firing, owner: 'one' })).body;
    const record = {
      key: firing,
      outcome: 'running',
      skipped: false,
      owner: 'one',
      startedAt: TIME,
      endedAt: null,
      attempts: 1,
    };
    expect((await http.call('GET', jobPath(name))).body).toEqual({ name, firings: [record] });
    await until(async () => {
      const metrics = await stage.metrics();
      const [, seconds] = /^holdfast_job_running_seconds.*bericht ü"} (.*)$/m.exec(metrics)!;
      expect(Number(seconds)).toSatisfy((age: number) => age > 0 && age < 3_600);
    });
    const second = http.acquire(name, { firing, owner: 'zwei ü', waitMs: 15_000 });
    await until(async () => expect((await http.get(name)).body.queueLength).toBe(1));
    const socket = await JsonSocket.open(stage.server.wsUrl);
    const third = socket.ask({ op: 'acquire', name, firing, waitMs: 15_000 });
    await socket.event({ event: 'queued' });

    expect((await finish(http, name, first.lockToken, 'failed')).status).toBe(204);
    const { lockToken } = (await second).body;
    expect((await finish(http, name, lockToken, 'succeeded')).status).toBe(204);
    expect(await third).toMatchObject({ status: 409, code: 'already_succeeded', retryable: false });
    expect((await socket.ask({ op: 'release', name, lockToken, outcome: 'succeeded' })).status).toBe(204);
    socket.close();

    const last = { ...record, outcome: 'succeeded', owner: 'zwei ü', endedAt: TIME, attempts: 2 };
    expect((await http.call('GET', '/v1/jobs?prefix=jobs/b')).body).toEqual({
      jobs: [{ name, last, failing: false }],
    });
    expect((await http.call('GET', '/v1/locks?prefix=jobs/b')).body).toEqual({ locks: [] });
  });

  test('jobs and firings are listed in pages', async () => {
    const { http } = stage;
    const numbers = Array.from({ length: 120 }, (_, i) => String(i));
    const names = numbers.flatMap((i) => [`paged/${i}`, `paged/{one slot}/${i}`]);
    await succeed(
      http,
      names.map((name) => [name, 'k']),
    );
    await succeed(
      http,
      numbers.map((key) => ['history', key]),
    );
    const listed = await allPages(http, '/v1/jobs?prefix=paged/&limit=50', 'jobs');
    expect(listed.map(({ name }) => name).sort()).toEqual(names.sort());
    const firings = await allPages(http, '/v1/jobs/history?limit=40', 'firings');
    expect(firings.map(({ key }) => key)).toEqual(numbers.toReversed());
    expect((await http.call('GET', '/v1/jobs/unknown')).body).toEqual({ name: 'unknown', firings: [] });
  });

  test('an admin skips a firing, and resets it', async () => {
    const { http } = stage;
    const call = (action: string): Promise<HttpResponse> =>
      http.call('POST', `/v1/jobs/migration/${action}`, { body: { key: 'v7' } });
    expect((await call('reset')).body).toMatchObject({
      code: 'not_found',
      detail: expect.stringContaining('no record'),
    });
    expect((await call('skip')).status).toBe(204);
    expect((await http.acquire('migration', { firing: 'v7' })).body.code).toBe('already_succeeded');
    expect((await call('reset')).status).toBe(204);
    expect((await http.acquire('migration', { firing: 'v7' })).status).toBe(201);
    expect((await call('reset')).body.code).toBe('lock_held');
  });

  test('the listing has the latest run and the failures that have not run again', async () => {
    const { http } = stage;
    const name = 'nightly-failures';
    const run = async (firing: string, outcome: 'succeeded' | 'failed'): Promise<void> =>
      void (await finish(http, name, (await http.acquire(name, { firing })).body.lockToken, outcome));
    const listed = async () => (await http.call('GET', `/v1/jobs?prefix=${name}`)).body.jobs[0];
    await run('0', 'succeeded');
    expect(await listed()).not.toHaveProperty('failed');
    for (const firing of '1234567') await run(firing, 'failed');
    await run('6', 'succeeded');
    await http.call('POST', `${jobPath(name)}/skip`, { body: { key: 'next year' } });
    expect(await listed()).toMatchObject({
      last: { key: '6', outcome: 'succeeded' },
      failed: { count: 6, firings: [...'75432'].map((key) => ({ key, outcome: 'failed' })) },
    });
  });

  test('a skip says so, and hides no other failure', async () => {
    const { http } = stage;
    const name = 'skipping';
    const skip = (key: string): Promise<HttpResponse> =>
      http.call('POST', `${jobPath(name)}/skip`, { body: { key } });
    const last = async (): Promise<object> =>
      (await http.call('GET', `/v1/jobs?prefix=${name}`)).body.jobs[0].last;
    const { lockToken } = (await http.acquire(name, { firing: 'mon', owner: 'web-1' })).body;
    await finish(http, name, lockToken, 'failed');
    const failed = await last();
    await skip('sun');
    expect(await last()).toEqual({ ...failed, key: 'mon', outcome: 'failed', skipped: false });
    await skip('mon');
    expect((await http.call('GET', jobPath(name))).body.firings).toMatchObject([
      { key: 'sun', outcome: 'succeeded', skipped: true, attempts: 0 },
      { ...failed, outcome: 'succeeded', skipped: true },
    ]);
  });

  test.each([
    ['POST', '/v1/locks/j', { firing: '' }, '/firing'],
    ['POST', '/v1/locks/j', { firing: 'ü'.repeat(257) }, '/firing'],
    ['POST', '/v1/locks/j', { firing: 'k', mode: 'shared' }, '/firing'],
    ['POST', '/v1/locks/j', { firing: 'k', sessionId: 's'.repeat(22) }, '/firing'],
    ['POST', '/v1/locks/j', { firing: 'k', keepMs: 999 }, '/keepMs'],
    ['POST', '/v1/locks/j', { keepMs: 5_000 }, '/keepMs'],
    [
      'POST',
      '/v1/batch',
      { atomic: true, ops: [{ op: 'acquire', name: 'j', firing: 'k' }] },
      '/ops/0/firing',
    ],
    ['DELETE', '/v1/locks/j?outcome=lost', undefined, 'query/outcome'],
    ['DELETE', '/v1/locks/j?outcome=failed&force=true&reason=r', undefined, 'query/outcome'],
    ['POST', '/v1/jobs/j/skip', {}, '/key'],
    ['GET', '/v1/jobs/j?cursor=x', undefined, 'query/cursor'],
    ['GET', '/v1/jobs?owner=me', undefined, 'query/owner'],
  ])('%s %s %j is rejected at %s', async (method, path, body, pointer) => {
    const { errors } = (await stage.http.call(method, path, { body })).body;
    expect(errors).toContainEqual(expect.objectContaining({ pointer }));
  });
};
