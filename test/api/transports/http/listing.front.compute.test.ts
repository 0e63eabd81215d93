import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { problem } from '../../../../src/protocol/openapi/schemas.ts';
import { type Rig, slotsOf, startRig } from '../../rig/rig.ts';
import { sleep } from '../../rig/turn-clock.ts';
import { rejecting } from '../../rig/fate.ts';

const JSON_TYPE = { 'content-type': 'application/json' };
let rig: Rig;

beforeEach(async () => {
  // Two workers: worker 0 owns the slots of s0, worker 1 those of s1.
  rig = await startRig({ workers: 2 });
});

afterEach(() => {
  expect(rig.front.connections.open).toBe(0);
  expect(rig.logged).toEqual([]);
  rig.stop();
});

interface Listed {
  locks: { name: string; held: boolean; holders: { owner: string }[] }[];
  nextCursor?: string;
}

async function list(query: string): Promise<Listed> {
  const response = await fetch(`${rig.url}/v1/locks${query}`);
  expect(response.status).toBe(200);
  return (await response.json()) as Listed;
}

async function take(names: readonly string[], owner = ''): Promise<void> {
  const ops = names.map((name) => ({ op: 'acquire', name, ...(owner !== '' && { owner }) }));
  const response = await fetch(`${rig.url}/v1/batch`, {
    method: 'POST',
    headers: JSON_TYPE,
    body: JSON.stringify({ ops }),
  });
  const { results } = (await response.json()) as { results: { status: number }[] };
  expect(results.every(({ status }) => status === 201)).toBe(true);
}

/** All pages from the first to the last. */
async function listAll(query: string): Promise<{ names: string[]; pages: number }> {
  const names: string[] = [];
  let pages = 0;
  let cursor = '';
  for (;;) {
    const page = await list(`?${query}${cursor}`);
    names.push(...page.locks.map(({ name }) => name));
    pages++;
    if (page.nextCursor === undefined) return { names, pages };
    cursor = `&cursor=${page.nextCursor}`;
    expect(pages).toBeLessThan(1_000);
  }
}

const NAMES = Array.from({ length: 250 }, (_, i) => `list/${i % 3 === 0 ? 'a' : 'b'}/${i}é`);

test('nothing held, nothing listed', async () => {
  expect(await list('')).toEqual({ locks: [] });
});

test('every lock is listed once, for any page size', async () => {
  await take(NAMES);
  await take(['other']);
  for (const [limit, pageMax] of [
    [1_000, 1_000],
    [100, 1_000],
    [7, 1_000],
    [100, 3],
    [1, 1_000],
  ]) {
    // A worker may return fewer entries than the limit, which a list op has in `ttlMs`.
    rig.worker.onOp = (op) => void (op.ttlMs = Math.min(op.ttlMs, pageMax));
    const { names, pages } = await listAll(`prefix=list%2F&limit=${limit}`);
    expect([...names].sort()).toEqual([...NAMES].sort());
    expect(pages).toBeGreaterThanOrEqual(Math.ceil(NAMES.length / Math.min(limit, 2 * pageMax)));
  }
});

test('prefix, owner and the default limit', async () => {
  await take(NAMES, 'me');
  await take(['list/a/mine'], 'you');
  const some = await listAll('prefix=list%2Fa');
  expect(some.names.length).toBe(NAMES.filter((name) => name.startsWith('list/a')).length + 1);
  expect((await listAll('owner=you')).names).toEqual(['list/a/mine']);
  expect((await listAll('owner=nobody')).names).toEqual([]);
  expect((await listAll(`prefix=${encodeURIComponent('list/b/1é')}`)).names).toEqual(['list/b/1é']);
  const first = await list('');
  expect(first.locks.length).toBe(100);
  expect(first.locks[0]).toMatchObject({ held: true, holders: [{ owner: 'me' }] });
});

test('a lock that is taken between pages is not listed twice, nor does it hide others', async () => {
  await take(NAMES);
  const first = await list('?limit=100');
  await take(Array.from({ length: 50 }, (_, i) => `late-${i}`));
  const seen = first.locks.map(({ name }) => name);
  let cursor = first.nextCursor;
  while (cursor !== undefined) {
    const page = await list(`?limit=100&cursor=${cursor}`);
    seen.push(...page.locks.map(({ name }) => name));
    cursor = page.nextCursor;
  }
  expect(new Set(seen).size).toBe(seen.length);
  expect(NAMES.every((name) => seen.includes(name))).toBe(true);
});

test.each([
  ['limit=0', 'query/limit'],
  ['limit=1001', 'query/limit'],
  ['limit=-1', 'query/limit'],
  ['limit=1e2', 'query/limit'],
  ['limit=', 'query/limit'],
  ['prefix=%00', 'query/prefix'],
  [`prefix=${'x'.repeat(513)}`, 'query/prefix'],
  [`owner=${'x'.repeat(257)}`, 'query/owner'],
  ['cursor=', 'query/cursor'],
  ['cursor=!!!', 'query/cursor'],
  ['cursor=____', 'query/cursor'],
  ['cursor=AAB', 'query/cursor'],
  ['page=2', 'query/page'],
  ['limit=1&limit=2', 'query/limit'],
])('%s is rejected', async (query, pointer) => {
  const response = await fetch(`${rig.url}/v1/locks?${query}`);
  expect(response.status).toBe(400);
  expect(problem.parse(await response.json()).errors?.[0].pointer).toBe(pointer);
});

test('a prefix need not be a valid name', async () => {
  await take(['.hidden', '..twice']);
  expect((await listAll('prefix=.')).names.length).toBe(2);
  expect((await listAll('prefix=..')).names).toEqual(['..twice']);
});

test('a list waits until every slot has an owner', async () => {
  const starting = await startRig({ owned: false });
  try {
    const list = fetch(`${starting.url}/v1/locks`);
    starting.announce(0, 'owned', slotsOf(0));
    await expect(Promise.race([list, sleep(100)])).resolves.toBeUndefined();
    starting.announce(1, 'owned', slotsOf(1));
    expect((await list).status).toBe(200);
  } finally {
    starting.stop();
  }
});

test('a list with gaps is not returned', async () => {
  await take(NAMES);
  const slots = Uint16Array.of(5);
  rig.announce(0, 'lost', slots);
  rig.worker.uncovered.add(5);
  const gap = await fetch(`${rig.url}/v1/locks`);
  expect([gap.status, problem.parse(await gap.json()).code]).toEqual([503, 'shard_unavailable']);
  rig.announce(0, 'owned', slots);
  rig.worker.uncovered.clear();
  expect((await listAll('')).names.length).toBe(NAMES.length);
  rig.worker.fate = rejecting('outcome_unknown');
  const failed = await fetch(`${rig.url}/v1/locks`);
  expect([failed.status, problem.parse(await failed.json()).code]).toEqual([503, 'shard_unavailable']);
});

describe('with a shard down', () => {
  const get = async (path: string): Promise<unknown> => (await fetch(rig.url + path)).json();

  beforeEach(() => {
    rig.front.core.workerMessage(1, { kind: 'shard', shard: 's1', up: false, reason: '', detail: 'gone' });
  });

  test('a list names it', async () => {
    const detail = expect.stringContaining('Shard s1');
    expect(await get('/v1/locks')).toMatchObject({ code: 'shard_unavailable', detail });
    expect(await get('/v1/jobs?partial=true')).toEqual({ jobs: [], missing: ['s1'] });
  });

  test('a partial list waits for a slot of another shard that changes owners', async () => {
    const slots = Uint16Array.of(5);
    let queries = 0;
    rig.announce(0, 'lost', slots);
    rig.worker.uncovered.add(5);
    rig.worker.onOp = () => {
      if (++queries !== 3) return;
      rig.announce(0, 'owned', slots);
      rig.worker.uncovered.clear();
    };
    expect(await get('/v1/jobs?partial=true')).toEqual({ jobs: [], missing: ['s1'] });
    expect(queries).toBeGreaterThanOrEqual(3);
  });
});

test('sessionOwners adds the owners of sessions, and matches them, without showing a session id', async () => {
  const post = async (path: string, body: object): Promise<any> =>
    (await fetch(rig.url + path, { method: 'POST', headers: JSON_TYPE, body: JSON.stringify(body) })).json();
  const { sessionId } = await post('/v1/sessions', { owner: 'wörker' });
  const { fencingToken } = await post('/v1/locks/plain', {
    sessionId,
    limit: 3,
    permits: 2,
    mode: 'semaphore',
  });
  await post('/v1/locks/same', { sessionId, owner: 'wörker' });
  await post('/v1/locks/other', { sessionId: (await post('/v1/sessions', {})).sessionId });
  expect((await listAll('owner=w%C3%B6rker')).names).toEqual(['same']);
  expect((await listAll('owner=w%C3%B6rker&sessionOwners=true&limit=1')).names.sort()).toEqual([
    'plain',
    'same',
  ]);
  const { locks } = await list('?sessionOwners=true');
  expect(locks).toHaveLength(3);
  expect(locks.filter((lock) => 'sessionOwners' in lock)).toMatchObject([
    { name: 'plain', sessionOwners: { [fencingToken]: 'wörker' } },
  ]);
  expect(JSON.stringify(locks)).not.toContain(sessionId);
});

describe('a listing by the owner of a session', () => {
  const QUERY = 'owner=wanted&sessionOwners=true&limit=10';

  /** Of 20 sessions with 10 locks each, one has the wanted owner. Returns its locks. */
  async function fill(): Promise<string[]> {
    const post = async (path: string, body: object): Promise<any> =>
      (
        await fetch(rig.url + path, { method: 'POST', headers: JSON_TYPE, body: JSON.stringify(body) })
      ).json();
    const namesOf = (session: number): string[] => Array.from({ length: 10 }, (_, i) => `s${session}-${i}`);
    const sessions = Array.from({ length: 20 }, async (_, i) => {
      const { sessionId } = await post('/v1/sessions', { owner: i === 7 ? 'wanted' : `other-${i}` });
      await post('/v1/batch', { ops: namesOf(i).map((name) => ({ op: 'acquire', name, sessionId })) });
    });
    await Promise.all(sessions);
    return namesOf(7);
  }

  test("is not filled up by other sessions' locks", async () => {
    const wanted = await fill();
    const { locks } = await list(`?${QUERY}`);
    expect(locks.map(({ name }) => name).sort()).toEqual(wanted);
  });
});
