import { afterEach, beforeEach, expect, test } from 'vitest';
import { until } from '../../../../harness/patience.ts';
import { OPEN_LISTINGS_MAX, PAGE_BYTES_MAX } from '../../../../src/api/transports/sockets/socket-listings.ts';
import { LIMITS } from '../../../../src/platform/limits.ts';
import { Kind } from '../../../../src/platform/op.ts';
import { type Rig, startRig } from '../../rig/rig.ts';
import { type Client, jsonResponses, open, terminateClients } from '../../rig/sockets.ts';

let rig: Rig;
let client: Client;
/** The queries that have reached the worker. A page of the rig's two shards takes two. */
let queries: number;

beforeEach(async () => {
  rig = await startRig({ requestTimeoutMs: 60_000 });
  client = await open(rig, 'holdfast.v1.json');
  queries = 0;
});

afterEach(async () => {
  terminateClients();
  await until(() => rig.front.connections.open === 0);
  // Several tests have listings shed, which is logged if a sweep comes before the test ends.
  expect(rig.logged.filter((message) => !message.startsWith('overloaded: shedding'))).toEqual([]);
  rig.stop();
});

function send(request: unknown, to = client): void {
  to.ws.send(JSON.stringify(request));
}

async function call(request: object, to = client) {
  send({ id: 'call', ...request }, to);
  return (await jsonResponses(to, 1))[0];
}

/** From now on, queries get no response, while other ops do. */
function stallQueries(): void {
  rig.worker.fate = (op) =>
    op.kind === Kind.list ? (queries++, { delayMs: 0, loseResponse: 'silent' }) : undefined;
}

async function take(count: number, fields: object = {}): Promise<string[]> {
  const names = Array.from({ length: count }, (_, i) => `é/${i}`);
  for (let at = 0; at < count; at += 100) {
    const some = names.slice(at, at + 100);
    send(some.map((name) => ({ id: name, op: 'acquire', name, ttlMs: 600_000, ...fields })));
    await jsonResponses(client, some.length);
  }
  return names;
}

async function pagesOf(fields: object): Promise<{ name: string }[][]> {
  const pages = [];
  let cursor: unknown;
  do {
    const page = await call({ op: 'list', ...fields, cursor });
    expect(page.status).toBe(200);
    pages.push(page.locks as { name: string }[]);
    cursor = page.nextCursor;
  } while (cursor !== undefined);
  return pages;
}

const namesIn = (pages: { name: string }[][]) => pages.flatMap((page) => page.map(({ name }) => name)).sort();

test('pages have the locks that match, each once', async () => {
  const names = await take(25, { owner: 'me' });
  await call({ op: 'acquire', name: 'é/other', owner: 'you' });
  await call({ op: 'acquire', name: 'elsewhere', owner: 'me' });
  const pages = await pagesOf({ prefix: 'é/', owner: 'me', limit: 10 });
  expect(pages.map((page) => page.length)).toEqual([10, 10, 5]);
  expect(namesIn(pages)).toEqual(names.sort());
  expect(pages[0][0]).toMatchObject({ held: true, holders: [{ owner: 'me' }] });
});

test('a page of large locks ends at 64 KiB, so that it arrives in time on a slow link', async () => {
  const names = await take(1_000, { metadata: { padding: 'x'.repeat(LIMITS.metadataBytesMax - 20) } });
  const pages = await pagesOf({ limit: 1_000 });
  expect(namesIn(pages)).toEqual(names.sort());
  for (const page of pages) expect(JSON.stringify(page).length).toBeLessThan(65_536 + 3 * page.length);
});

test.for<[object, string]>([
  [{ limit: 0 }, '/limit'],
  [{ limit: '5' }, '/limit'],
  [{ limit: 1.5 }, '/limit'],
  [{ prefix: 7 }, '/prefix'],
  [{ prefix: 'a\n' }, '/prefix'],
  [{ prefix: '\ud800' }, '/prefix'],
  [{ owner: 'é'.repeat(LIMITS.ownerBytesMax) }, '/owner'],
  [{ sessionOwners: 'true' }, '/sessionOwners'],
  [{ cursor: '' }, '/cursor'],
  [{ cursor: '____' }, '/cursor'],
  [{ name: 'a' }, '/name'],
  [{ constructor: 1 }, '/constructor'],
])('%j is rejected', async ([fields, pointer]) => {
  expect(await call({ op: 'list', ...fields })).toMatchObject({ code: 'bad_request', errors: [{ pointer }] });
});

test('listings that are sent together respond in order', async () => {
  await take(3);
  send([1, 2, 3].map((limit) => ({ id: limit, op: 'list', limit })));
  const responses = await jsonResponses(client, 3);
  expect(responses.map(({ id, locks }) => [id, (locks as unknown[]).length])).toEqual([
    [1, 1],
    [2, 2],
    [3, 3],
  ]);
});

test('one listing runs, a bounded number wait, and a renewal passes them all', async () => {
  const { lockToken } = await call({ op: 'acquire', name: 'a' });
  stallQueries();
  send(Array.from({ length: OPEN_LISTINGS_MAX + 1 }, (_, id) => ({ id, op: 'list' })));
  expect(await jsonResponses(client, 1)).toMatchObject([{ id: OPEN_LISTINGS_MAX, code: 'overloaded' }]);
  expect(await call({ op: 'renew', name: 'a', lockToken })).toMatchObject({ id: 'call', status: 200 });
  expect(queries).toBe(2);
  expect(await call({ id: 5, op: 'get', name: 'a' })).toMatchObject({ id: null, code: 'bad_request' });
});

test('sockets share the permits of HTTP, and a closed socket returns its own', async () => {
  stallQueries();
  const others = [];
  for (let i = 0; i < LIMITS.expensiveReadsRunningMax; i++) others.push(await open(rig, 'holdfast.v1.json'));
  for (const other of others) send({ id: 1, op: 'list' }, other);
  await until(() => queries === 2 * others.length);
  rig.worker.fate = () => undefined;
  let isListed = false;
  const listing = fetch(`${rig.url}/v1/locks`).finally(() => (isListed = true));
  for (let i = 0; i < 5; i++) await fetch(`${rig.url}/v1/jobs`);
  expect(isListed).toBe(false);
  others[0].ws.terminate();
  expect((await listing).status).toBe(200);
});

test('a client that does not read gets no further pages, and keeps its socket', async () => {
  await take(1_000, { metadata: { padding: 'x'.repeat(LIMITS.metadataBytesMax - 20) } });
  const count = Math.min(OPEN_LISTINGS_MAX, LIMITS.socketBackpressureBytesMax / PAGE_BYTES_MAX);
  client.ws.pause();
  send(Array.from({ length: count }, (_, id) => ({ id, op: 'list', limit: 1_000 })));
  await until(() => rig.told.some(({ code }) => code === 'overloaded'));
  client.ws.resume();
  const responses = await jsonResponses(client, count);
  expect(responses[0].status).toBe(200);
  expect(responses.at(-1)).toMatchObject({ code: 'overloaded', detail: expect.stringContaining('not read') });
});

test('a shutdown responds to the open listings before it closes the socket', async () => {
  stallQueries();
  send([1, 2].map((id) => ({ id, op: 'list' })));
  await until(() => queries === 2);
  rig.front.connections.shutDown();
  expect(await jsonResponses(client, 2)).toMatchObject([1, 2].map((id) => ({ id, code: 'draining' })));
  expect((await client.end()).code).toBe(1012);
});
