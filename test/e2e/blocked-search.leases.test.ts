/** The search for deadlocks covers all that a caller may read, or says that it doesn't. Each case has a namespace. */
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { until } from '../../harness/patience.ts';
import { type HoldfastServer, startHoldfast, temporaryFolder } from '../../harness/servers/holdfast.ts';
import { JsonSocket } from '../../harness/sockets.ts';
import { makeKey } from '../../src/platform/config/access/keys.ts';
import { LIMITS } from '../../src/platform/limits.ts';
import { waits } from '../../src/protocol/openapi/wait-schemas.ts';
import { holdfast } from '../cli/command.ts';
import { HttpClient } from './http.ts';

const CALLERS = {
  everything: { rights: ['admin'] },
  billing: { rights: ['lock'], prefixes: ['billing/', '{customer'] },
  crowded: { rights: ['lock'], namespace: 'crowded' },
};
type Caller = keyof typeof CALLERS;
const BEYOND_LIST = LIMITS.waitersShownMax + 20;

const keys = new Map(Object.keys(CALLERS).map((caller) => [caller, makeKey()]));
const sockets: JsonSocket[] = [];
let folder: Awaited<ReturnType<typeof temporaryFolder>>;
let server: HoldfastServer;

const keyOf = (caller: Caller): string => keys.get(caller)!.key;
const report = async (caller: Caller, query = '') =>
  waits.parse((await new HttpClient(server.url, keyOf(caller)).call('GET', `/v1/waits${query}`)).body);
const blocked = (caller: Caller, ...args: string[]) =>
  holdfast(['blocked', '--url', server.url, '--api-key', keyOf(caller), ...args], folder.path);
const times = <T>(count: number, make: (i: number) => T): T[] =>
  Array.from({ length: count }, (_, i) => make(i));

/** Resolves once each acquire is granted or queued, in this order. */
async function acquireAll(caller: Caller, acquires: { name: string; owner: string; mode?: string }[]) {
  const socket = await JsonSocket.open(server.wsUrl, {
    headers: { authorization: `Bearer ${keyOf(caller)}` },
  });
  sockets.push(socket);
  const long = { op: 'acquire', ttlMs: 600_000, waitMs: 300_000 };
  for (const one of acquires) socket.begin({ ...long, ...one });
  await socket.askAll([...new Set(acquires.map(({ name }) => name))].map((name) => ({ op: 'get', name })));
}

beforeAll(async () => {
  folder = await temporaryFolder();
  const path = join(folder.path, 'keys.yaml');
  const entries = Object.entries(CALLERS).map(([principal, more]) => {
    const { id, hash } = keys.get(principal)!;
    return { id, hash, principal, ...more };
  });
  await writeFile(path, JSON.stringify({ keys: entries }));
  const args = ['--keys', path, '--workers', '1'];
  server = await startHoldfast({ folder: folder.path, args, apiKey: keyOf('everything') });

  // These are the oldest waits, and more than a worker reports.
  const imports = times(LIMITS.listLimitMax + 100, (i) => `import/${i}`);
  await acquireAll(
    'everything',
    imports.flatMap((name) => [
      { name, owner: 'first' },
      { name, owner: 'second' },
    ]),
  );
  await acquireAll('crowded', [
    ...times(BEYOND_LIST, (i) => ({ name: 'catalog', owner: `reader-${i}`, mode: 'shared' })),
    { name: 'catalog', owner: 'last-reader', mode: 'shared' },
    { name: 'index', owner: 'writer' },
    { name: 'catalog', owner: 'writer' },
    ...times(BEYOND_LIST, (i) => ({ name: 'index', owner: `bystander-${i}` })),
    { name: 'index', owner: 'last-reader' },
  ]);
  await acquireAll('billing', [
    { name: 'billing/1', owner: 'a' },
    { name: '{customer7}', owner: 'b' },
    { name: '{customer7}', owner: 'a' },
    { name: 'billing/1', owner: 'b' },
  ]);
  const queue = async () => (await report('everything', '?prefix=billing')).locks[0].waiters;
  await until(async () => (await queue())[0].waitedMs! > LIMITS.cycleWaitMsMin + 200, { timeout: 60_000 });
});

afterAll(async () => {
  for (const socket of sockets) socket.close();
  await server?.kill();
  await folder?.remove();
});

test("other callers' waits don't hide the deadlock of a key with two prefixes", async () => {
  await until(async () => expect((await report('billing')).cycles).toHaveLength(1));
  expect(await report('billing')).toMatchObject({ locks: [{}, {}], truncated: false, missing: [] });
});

test('a cycle is found through a holder and a waiter that are beyond the lists', async () => {
  const { code, stdout, stderr } = await blocked('crowded');
  expect(stdout).toMatch(
    /^Possible deadlock: (writer → catalog → last-reader → index|last-reader → index → writer)/m,
  );
  expect([code, stderr]).toEqual([0, 'holdfast: "index" has 121 waiters, of which 100 are shown\n']);
});

test('a search that is cut says so, and the command fails', async () => {
  const notice = 'incomplete: not all claims could be searched for deadlocks';
  expect(await blocked('everything')).toMatchObject({ code: 75, stderr: expect.stringContaining(notice) });
  const { code, stdout } = await blocked('everything', 'billing/', '--json');
  expect([code, JSON.parse(stdout)]).toMatchObject([75, { truncated: false, missing: ['claims'] }]);
});

test('a prefix without a long wait has no cycle, whatever was left out elsewhere', async () => {
  expect(await report('everything', '?prefix=idle')).toMatchObject({
    locks: [],
    truncated: false,
    missing: [],
  });
});
